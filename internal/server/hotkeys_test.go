package server

import "testing"

// Goal: HOTKEYS charges each key with its commands, also inside a transaction, from START to STOP.
// The byte counts are those of Redis 8.8.
func TestHotKeys(t *testing.T) {
	start(t, serverCommand).expect(t, `
		DBSIZE ~> :0
		HOTKEYS GET => ^\$-1
		HOTKEYS STOP => ^\$-1
		HOTKEYS START COUNT 1 => METRICS parameter is required
		HOTKEYS START METRICS 2 CPU => count does not match
		HOTKEYS START METRICS 1 CPU COUNT 65 => between 1 and 64
		HOTKEYS START METRICS 1 CPU SLOTS 1 1 => non-cluster mode
		HOTKEYS START METRICS 2 CPU NET COUNT 3 => OK
		HOTKEYS START METRICS 1 CPU => already in progress
		HOTKEYS RESET => stop tracking first
		GET a
		MGET a b
		MULTI
		GET c
		EXEC
		INFO hotkeys => hotkeys-tracking-active:1
		HOTKEYS STOP => OK
		GET b
		HOTKEYS GET => tracking-active :0 .* selected-slots \*1 \*2 :0 :16383 .* by-cpu-time-us \*6 .* by-net-bytes \*6 \$1 a :46 \$1 c :25 \$1 b :21$
		HOTKEYS RESET => OK
		HOTKEYS GET => ^\$-1
		HOTKEYS START METRICS 1 NET DURATION 1 => OK
		HOTKEYS GET ~> tracking-active :0`)
}

// Goal: in a cluster, SLOTS limits the ranking to keys of these slots.
func TestHotKeysOfSlots(t *testing.T) {
	start(t, serverCommand, "--cluster-enabled", "yes", "--cluster-port", freePort(t)).expect(t, `
		DBSIZE ~> :0
		HOTKEYS START METRICS 1 NET SLOTS 1 7 => slot 7 not handled
		CLUSTER ADDSLOTSRANGE 0 16383 => OK
		GET a ~> ^\$-1
		HOTKEYS START METRICS 1 NET SLOTS 3 15495 2 3 => OK
		GET a
		GET b
		HOTKEYS GET => selected-slots \*2 \*2 :2 :3 \*1 :15495 .* net-bytes-all-commands-selected-slots :25 .* by-net-bytes \*2 \$1 a :25$`)
}

// Goal: measuring the memory of keys does not make them hot.
func TestMemoryUsageIsNotSampled(t *testing.T) {
	start(t, serverCommand).expect(t, `
		DBSIZE ~> :0
		MEMORY USAGE a
		MEMORY USAGE a
		LATENCY HOTKEYS => keys \*0`)
}

// Goal: as in Redis, measuring the memory of keys does not change the hit rate.
func TestMemoryUsageIsNoLookup(t *testing.T) {
	start(t, serverCommand).expect(t, `
		DBSIZE ~> :0
		SET a 1
		MEMORY USAGE a
		MEMORY USAGE b
		INFO stats => keyspace_hits:0\s+keyspace_misses:0`)
}
