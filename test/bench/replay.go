package main

import (
	"math/rand/v2"
	"strings"
	"syscall"
	"time"

	"github.com/skeindb/skein/test/bench/rig"
)

// replay measures how fast a replica applies a backlog. Each replica follows a Skein primary, which writes while the replica
// is frozen, and then only has to send.
func replay(r *rig.Rig) {
	count := r.Flags.Int("writes", 1_500_000, "commands in the backlog")
	rounds := r.Flags.Int("rounds", 3, "runs of each server")
	r.ServerCores, r.ClientCores = "", ""
	r.Parse("--writes=20000", "--rounds=1")

	value := strings.Repeat("v", 64)
	pick := func(prefix string, n int) string { return prefix + itoa(rand.IntN(n)) }
	loads := []struct {
		name     string
		commands int
		write    func(send func(...string))
	}{
		{"`SET` of 500,000 keys", 1, func(send func(...string)) { send("SET", pick("key:", 500_000), value) }},
		{"`ZADD` to 1,000 sets", 1, func(send func(...string)) { send("ZADD", pick("z:", 1000), pick("", 1_000_000), pick("member", 1000)) }},
		{"`XADD` to 1,000 streams", 1, func(send func(...string)) { send("XADD", pick("s:", 1000), "*", "data", value) }},
		{"Transactions of three writes", 5, func(send func(...string)) {
			queue := pick("{q", 100) + "}"
			send("MULTI")
			send("INCR", queue+":id")
			send("HSET", pick(queue+":", 1_000_000), "name", "job", "data", value)
			send("LPUSH", queue+":wait", pick("", 1_000_000))
			send("EXEC")
		}},
		{"`INCR` of one key", 1, func(send func(...string)) { send("INCR", "counter") }},
	}

	rig.Caption("A replica applies a backlog of %v commands from a Skein primary, with all cores. Medians of %v runs.", *count, *rounds)
	r.Comparison("Thousands of commands a second ↑")
	for _, load := range loads {
		rig.Higher(load.name, rig.ByTurns(*rounds, r.Programs(), func(p rig.Program) float64 {
			return float64(*count) / 1000 / catchUp(r, p, func(send func(...string)) {
				for range *count / load.commands {
					load.write(send)
				}
			}).Seconds()
		}))
	}
}

// catchUp returns how long a replica needs for the writes that it has missed.
func catchUp(r *rig.Rig, p rig.Program, writes func(send func(...string))) time.Duration {
	primary := r.Start(r.Skein, "--repl-diskless-sync-delay", "0", "--repl-write-floor", "0", "--repl-timeout", "600", "--client-output-buffer-limit", "replica 0 0 0")
	defer primary.Remove()
	replica := r.Start(p, "--repl-timeout", "600")
	defer replica.Remove()
	replica.Do("REPLICAOF", "127.0.0.1", primary.Port)
	replica.AwaitText("master_link_status:up", "INFO", "replication")
	primary.Do("SET", "first", "write")
	primary.Do("WAIT", "1", "0")

	rig.Check(syscall.Kill(replica.PID, syscall.SIGSTOP))
	primary.Fill(writes)
	began := time.Now()
	rig.Check(syscall.Kill(replica.PID, syscall.SIGCONT))
	primary.Do("WAIT", "1", "0")
	return time.Since(began)
}
