package aof_test

import (
	"testing"
	"time"

	"github.com/skeindb/skein/internal/durable/aof"
	"github.com/skeindb/skein/internal/testkit/labtest"
	"github.com/skeindb/skein/internal/testkit/testlimit"
)

// The load is held at its first key until the position of the last write is known.
func TestLoadingReplicaKnowsWhereItsLogEnds(t *testing.T) {
	for _, asRDB := range []bool{true, false} {
		f := labtest.NewDisk()
		l := newLab(t, f, "data", func(s *aof.Settings) { s.RDBPreamble = asRDB }).open().withBacklog()
		c := l.Client()
		c.Do("SET old 1")
		l.rewrite()
		l.Repl.Feed.Append(cmds("PING"))
		c.Send("SELECT 1", "MULTI", "INCR n", "SELECT 2", "INCR m", "EXEC")
		want := l.Changes.DataPoint()
		l.Repl.Feed.Append(cmds("PING"))

		n := emptyNode(t)
		view := *n.E.View()
		view.Cluster, view.Replica = true, true
		n.E.SetView(&view)
		end := time.Now().Add(testlimit.Patience)
		n.Dataset.LoadDelay = func() time.Duration {
			for n.Dataset.Progress.Status().LastChange != want && time.Now().Before(end) {
				time.Sleep(time.Millisecond)
			}
			return 0
		}
		l.aof.Close()
		loaded := onNode(n, f, "data", nil)
		if err := loaded.aof.Open(); err != nil {
			t.Fatal(err)
		}
		loaded.aof.Close()
		if got := n.Dataset.Progress.Status().LastChange; got != want {
			t.Errorf("RDB base %v: got %v, want %v", asRDB, got, want)
		}
	}
}
