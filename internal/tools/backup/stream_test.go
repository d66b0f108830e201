package backup

import (
	"context"
	"fmt"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/tools/terminal"
)

// A primary stops answering at offset 100, and a minute later its replica answers as the primary and
// has more. That minute is a gap unless the replica's answers show when the writes were made.
func TestGapBeforeAFailoverThatWasNotObserved(t *testing.T) {
	const silent = -1
	for _, tt := range []struct {
		name    string
		replica func(second int) (offset int)
		fork    int
		gap     bool
	}{
		{"the replica answers throughout", func(int) int { return 100 }, 100, false},
		{"the replica has the primary's last writes", func(int) int { return 110 }, 110, false},
		{"the replica does not answer", func(int) int { return silent }, 100, true},
		{"the replica stops answering", func(s int) int { return []int{100, silent}[s/30] }, 100, true},
		{"the primary goes on taking writes", func(s int) int { return 100 + min(s, 50) }, 150, true},
	} {
		s := &stream{addr: "primary", id: "old", offset: 100, hangUp: func() {}}
		// With the last time ahead of the clock, only the test moves the recorder's time.
		r := &recorder{streams: []*stream{s}, last: archive.TimeOf(time.Now().Add(time.Hour))}
		poll := func(addr, role, id, previous string, offset int) {
			var answers []*answer
			if offset != silent {
				answers = append(answers, &answer{addr: addr, info: map[string]string{"role": role, "master_replid": id,
					"master_replid2": previous, "master_repl_offset": fmt.Sprint(offset), "second_repl_offset": fmt.Sprint(tt.fork + 1)}})
			}
			r.last = r.last.Add(time.Second)
			r.observe(t.Context(), answers, time.Now()) // fails while no primary answers
		}
		poll("primary", "master", "old", "", 100)
		for second := range 60 {
			poll("replica", "slave", "old", "", tt.replica(second))
		}
		poll("replica", "master", "new", "old", 200)
		for s.offset < 200 {
			r.log(t.Context(), s, make([]byte, 10), []unit{{size: 10}})
		}
		if (len(r.blind) > 0) != tt.gap {
			t.Errorf("%s: gaps %v, want a gap: %v", tt.name, r.blind, tt.gap)
		}
	}
}

// A server is out of reach for a while, and then answers with a new replication ID, which may or may
// not continue the old one. Its writes in that period never arrive.
func TestGapBeforeARestartThatWasNotObserved(t *testing.T) {
	ended, cancel := context.WithCancel(t.Context())
	cancel() // so that a new stream connects to nothing
	for _, previous := range []string{"", "old"} {
		s := &stream{addr: "server", id: "old", hangUp: func() {}, stop: func() {}, snapshots: []archive.Snapshot{{}}}
		r := &recorder{streams: []*stream{s}, last: archive.TimeOf(time.Now().Add(time.Hour)), out: terminal.NewProgress(io.Discard), said: map[string]time.Time{}}
		r.drained = sync.NewCond(&r.mu)
		polls := func(id, previous string) {
			for range 4 {
				r.last = r.last.Add(pollEvery)
				r.observe(ended, []*answer{{addr: "server", info: map[string]string{"role": "master", "master_replid": id, "master_replid2": previous, "second_repl_offset": "1"}}}, time.Now())
			}
		}
		polls("old", "")
		unobserved := r.last.Add(time.Second)
		r.last = r.last.Add(3 * time.Second)
		polls("new", previous)
		c := &committer{r: r, b: &archive.Backup{}}
		c.take()
		if _, _, err := (archive.Contents{Backups: []*archive.Backup{c.b}}).Choose(unobserved); err == nil || c.b.To == 0 {
			t.Errorf("with the previous ID %q, the restorable times are %v", previous, c.b.Ranges())
		}
	}
}
