package server

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// Equal weights must not leave a set in its order in memory, which differs from one process
// to the next: replicas and the append-only file get the command, not its result.
func TestSortOfASetByEqualWeights(t *testing.T) {
	k := talkTo(t, "--set-max-listpack-entries", "0")
	k.is("SADD s h c f a g d b e", ":8")
	k.is("SORT s BY missing:* ALPHA STORE l", ":8")
	k.is("LRANGE l 0 -1", `a\r.*b\r.*c\r.*d\r.*e\r.*f\r.*g\r.*h\r`)
}

// A base written as commands keeps pending entries whose stream entries were deleted or trimmed.
func TestRewriteAsCommandsKeepsPendingEntries(t *testing.T) {
	k := talkTo(t, "--appendonly", "yes", "--aof-use-rdb-preamble", "no")
	removals := []string{"XDEL %s 1-1", "XDEL %s 2-1", "XDEL %s 3-1", "XDEL %s 1-1 2-1 3-1", "XTRIM %s MAXLEN 1", "XTRIM %s MAXLEN 0"}
	state := func(i int) string { // without the consumers' times, which commands cannot set, and the layout
		text := k.raw(t, "XINFO", "STREAM", fmt.Sprint("s", i), "FULL")
		return strings.Join(strings.Fields(regexp.MustCompile(`(-time|radix-tree-\w+)\r\n:-?\d+`).ReplaceAllString(text, "")), " ")
	}
	var before []string
	for i, remove := range removals {
		key := fmt.Sprint("s", i)
		for _, id := range []string{"1-1", "2-1", "3-1"} {
			k.is("XADD "+key+" "+id+" f v", id)
		}
		k.ok("XGROUP CREATE " + key + " g 0")
		k.is("XREADGROUP GROUP g c STREAMS "+key+" >", "3-1")
		k.is(fmt.Sprintf(remove, key), "^:[1-3]")
		before = append(before, state(i))
	}
	k.becomes("INFO persistence", "aof_rewrite_in_progress:0\r\naof_rewrite_scheduled:0")
	k.is("BGREWRITEAOF", `^\+`)
	k.becomes("INFO persistence", "aof_rewrite_in_progress:0\r\naof_rewrite_scheduled:0")
	k.ok("DEBUG LOADAOF")
	for i, remove := range removals {
		if got := state(i); got != before[i] {
			t.Errorf("after %s and a rewrite:\n got %s\nwant %s", remove, got, before[i])
		}
	}
}

// XSETID can leave an idempotent ID beyond the last ID, and in Redis 7.0 also the greatest deleted ID.
func TestRewriteAsCommandsAfterLoweringTheLastID(t *testing.T) {
	k := talkTo(t, "--appendonly", "yes", "--aof-use-rdb-preamble", "no")
	k.is("XADD s IDMP p i * f v", "-0")
	k.is("XTRIM s MAXLEN 0", ":1")
	k.ok("XSETID s 1-1")
	const lowered = "\x13\x00\x00\x01\x01\x00\x00\x05\x01\x01\x00\n\x00 Y\xb4\xb7\x00ole" // XADD 5-1, XDEL 5-1, XSETID 1-1
	if got := k.raw(t, "RESTORE", "old", "0", lowered); !strings.Contains(got, "OK") {
		t.Fatalf("RESTORE: %s", got)
	}
	k.becomes("INFO persistence", "aof_rewrite_in_progress:0\r\naof_rewrite_scheduled:0")
	k.is("BGREWRITEAOF", `^\+`)
	k.becomes("INFO persistence", "aof_rewrite_in_progress:0\r\naof_rewrite_scheduled:0")
	k.ok("DEBUG LOADAOF")
	k.is("XADD s 1-* f v", "1-2")
}
