package repl

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command/gate"
)

func commands(lines string) string {
	var b []byte
	for line := range strings.SplitSeq(lines, "|") {
		b = resp.AppendCommandStrings(b, strings.Fields(line)...)
	}
	return string(b)
}

// tapped is what the append-only file of a replica gets.
type tapped struct {
	mu   sync.Mutex
	text []byte // with a SELECT wherever the database changes
	db   int
	end  int64
}

func tap(n *node) *tapped {
	got := new(tapped)
	n.repl.log.SetTap(func(db, last int, cmds []byte, end int64) {
		got.mu.Lock()
		defer got.mu.Unlock()
		if db != got.db && len(cmds) > 0 {
			got.text = resp.AppendSelect(got.text, db)
		}
		if len(cmds) > 0 {
			got.text, got.db = append(got.text, cmds...), last
		}
		got.end = end
	})
	return got
}

func (got *tapped) String() string {
	got.mu.Lock()
	defer got.mu.Unlock()
	return fmt.Sprintf("%q up to %d", got.text, got.end)
}

func TestRoundsGiveTheFileAndThePrimaryTheSameOffsets(t *testing.T) {
	t.Parallel()
	stream := commands("SET a 1|INCR n|SELECT 1|SET a 2|PUBLISH news 1|REPLCONF GETACK *|MULTI|INCR n|INCR m|EXEC|MULTI|PUBLISH news 2|EXEC|" +
		"MULTI|SELECT 2|INCR n|PUBLISH news 3|EXEC|PING|INCR n")
	var want string
	for _, size := range []int64{-1, 1, 1000} {
		n := newNode(t, nil)
		n.e.ForcedRounds.Store(size)
		w := followFake(t, n)
		file := tap(n)
		w.send(stream + string(getackCommand))
		w.command() // the first GETACK is answered too
		for last := fmt.Sprintf("REPLCONF ACK %d", 100+len(stream)); w.command() != last; {
		}

		got := fmt.Sprint(file, n.content())
		if size < 0 {
			want = got
		} else if got != want || n.e.Stats.Rounds.Load() == 0 {
			t.Errorf("in %d rounds:\n%s\nwant\n%s", n.e.Stats.Rounds.Load(), got, want)
		}
	}
}

// failInRound makes a replica apply a round whose second write fails.
func failInRound(t *testing.T, n *node) (primary *fakePrimary) {
	t.Helper()
	n.e.ForcedRounds.Store(100_000)
	primary = newFakePrimary(t)
	n.repl.Follow("127.0.0.1", primary.port, true)
	w := syncWith(n, primary)
	file, before := tap(n), set("before", "1")
	w.send(before + commands("RPUSH old wrong|SET behind 1"))
	eventually(t, "the end of the link", n.repl.log.MissedWrites, n.logs.String)

	end := 100 + len(before)
	if want := fmt.Sprintf("%q up to %d", before, end); file.String() != want || n.repl.Offset() != int64(end) {
		t.Errorf("the offset is %d, and the file has %s; want %s", n.repl.Offset(), file, want)
	}
	if got := n.client().do("GET behind"); !strings.HasPrefix(got, "-LOADING ") {
		t.Errorf("a write behind the failed one is read as %s", got)
	}
	return primary
}

func syncWith(n *node, primary *fakePrimary) *wire {
	w := primary.accept()
	w.shake(n.port)
	w.expect("PSYNC ? -1")
	w.send("+FULLRESYNC " + idA + " 100\r\n$EOF:" + mark + "\r\n" + string(snapshotOf(n.t, map[string]string{"old": "1"})) + mark)
	w.expect("REPLCONF ACK 100")
	return w
}

func TestFailedRoundIsHiddenUntilAFullSync(t *testing.T) {
	t.Parallel()
	n := newNode(t, nil)
	syncWith(n, failInRound(t, n))
	n.client().want("EXISTS old before behind", ":1")
}

func TestPromotionAcceptsAFailedRound(t *testing.T) {
	t.Parallel()
	n := newNode(t, nil)
	failInRound(t, n)
	c := n.client()
	c.want("REPLICAOF NO ONE", "+OK")
	c.want("EXISTS old before behind", ":3")
	if h := n.repl.log.History(); h.ID2 == idA || n.e.Gates.Closed(gate.Diverged) {
		t.Errorf("the node continues the history of its primary, or still hides its data: %+v", h)
	}
}
