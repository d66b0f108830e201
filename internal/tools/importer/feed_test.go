package importer

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/skeindb/skein/internal/base/resp"
)

func TestTooManyChangesAreNotForgottenSilently(t *testing.T) {
	t.Parallel()
	full := make(map[key]struct{}, maxChanged+1)
	for i := range maxChanged {
		full[key{db: i}] = struct{}{}
	}
	s := newShard(nil, "")
	s.noted = full
	if s.mark(key{name: "a"}); !s.many || s.lost.Load() {
		t.Error("too many keys to compare: want only a new comparison of all")
	}
	s.changed = full
	if s.mark(key{name: "a"}); !s.lost.Load() {
		t.Error("too many keys to copy: want a new copy of all")
	}
}

func TestPassIsRepeatedIfChangesWereDropped(t *testing.T) {
	t.Parallel()
	origin, target := servers(t)
	do(t, target, "SET deleted 1 EX 9999")
	r := newRound(t, placeOf(origin), placeOf(target), func(*round) {})
	r.from.shards[0].lost.Store(true)
	wantText(t, fmt.Sprint(r.run(t.Context(), false), target.Keys()), "<nil> []")
}

// If two workers had the same key, the older value could arrive last.
func TestKeyThatIsBeingCopiedWaitsForAnotherCopy(t *testing.T) {
	busy, other := key{name: "busy"}, key{name: "other"}
	for name, change := range map[string]func(*shard){
		"write": func(s *shard) { s.mark(busy) },
		"flush": (*shard).markFlush,
		"scan":  func(s *shard) { s.pages[0] = append(s.pages[0], busy) },
	} {
		s := newShard(nil, "")
		s.pages = [][]key{{other}, {busy}}
		first := s.take()
		change(s)
		s.mark(key{1, "in another database"})
		s.turn()
		second := s.take()
		s.done(first)
		if left, _ := s.left(); !slices.Equal(second, []key{other}) || left != 3 {
			t.Errorf("after a %s, a worker takes %v, and %d keys are left", name, second, left)
		}
	}
}

func TestReplicationFeedMissesNoKey(t *testing.T) {
	t.Parallel()
	server, _ := servers(t)
	s := newShard(&origin{place: placeOf(server), isTarget: true}, server.Addr())
	s.dbs[0] = true
	f, err := openReplication(t.Context(), s)
	if err != nil {
		t.Fatal(err)
	}
	f.keys.close() // as a server does with an idle connection
	for _, tt := range [][2]string{
		{"MSET a 1 b 2", "a b"}, {"DEL a b", "a b"}, {"SORT a STORE b", "a b"}, {"BITOP NOT a b", "a"}, {"PING", ""},
		{"EVAL script 1 a", "all"}, {"EVALSHA sum 1 a", "all"}, {"WEIRD a", "all"},
		{"SELECT 1", ""}, {"SET a 1", ""}, {"MOVE a 0", "a"}, {"COPY a b DB 0", "b"}, {"SWAPDB 0 1", "all"},
	} {
		clear(s.changed)
		err := f.mark(strings.Fields(tt[0]))
		var got []string
		for k := range s.changed {
			got = append(got, k.name)
		}
		if slices.Sort(got); s.swapped.Swap(false) {
			got = []string{"all"}
		}
		if strings.Join(got, " ") != tt[1] || err != nil {
			t.Errorf("%s marks %q, want %q; error %v", tt[0], got, tt[1], err)
		}
	}
}

// answering returns a place in memory whose server gives one reply to every request.
func answering(reply string) place {
	return place{dial: func(context.Context, string) (net.Conn, error) {
		near, far := net.Pipe()
		go func() {
			for r := resp.NewReader(far); ; {
				if _, err := r.Next(); err != nil {
					return
				}
				fmt.Fprintf(far, "$%d\r\n%s\r\n", len(reply), reply)
			}
		}()
		return near, nil
	}}
}

func TestFeedCatchesUpOnlyWithItsOwnStream(t *testing.T) {
	same, other := strings.Repeat("a", 40), strings.Repeat("b", 40)
	synctest.Test(t, func(t *testing.T) {
		for _, tt := range [][3]string{{same, "7", "<nil>"}, {same, "8", "has stopped sending"}, {other, "7", "another replication stream"}} {
			o := &origin{place: answering("master_replid:" + tt[0] + "\r\nmaster_repl_offset:" + tt[1])}
			f := &replicationFeed{s: newShard(o, ""), id: same}
			f.offset.Store(7)
			wantText(t, f.catchUp(t.Context()), tt[2])
		}
	})
}

func TestStatisticsThatMayHideASwap(t *testing.T) {
	const shown = "cmdstat_info:calls=1\r\n"
	for _, tt := range []struct {
		stats   string
		was     counters
		swapped bool
	}{
		{shown, counters{}, false},
		{"", counters{}, true},
		{shown + "cmdstat_pfdebug:calls=1", counters{}, true},
		{shown, counters{commands: 9}, true},
		{shown, counters{connections: 9}, true},
	} {
		o := &origin{place: answering("role:master\r\ntotal_commands_processed:9\r\ntotal_connections_received:9\r\n" + tt.stats)}
		s := newShard(o, "")
		o.shards, s.counters = []*shard{s}, &tt.was
		if err := s.checkUntracked(t.Context()); err != nil || s.swapped.Load() != tt.swapped {
			t.Errorf("%+v: swapped is %v; error %v", tt, s.swapped.Load(), err)
		}
	}
}
