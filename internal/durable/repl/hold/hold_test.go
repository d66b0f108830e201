package hold

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/durable/insync"
	"github.com/skeindb/skein/internal/durable/repl/local"
	"github.com/skeindb/skein/internal/durable/role"
)

func newReplies(t *testing.T) *Replies {
	h := New(&local.Node{Role: role.New(func(_, _ role.State) {}), Ctx: t.Context()})
	h.now = time.Now
	h.SetState(&insync.State{On: true})
	return h
}

// Method: three clients wait, in another order than their offsets. Only the second can be redirected.
func TestWhatEndsAWait(t *testing.T) {
	for name, tt := range map[string]struct {
		event func(*Replies)
		want  string // for the offsets 30, 10 and 20
	}{
		"a confirmation up to 20": {func(h *Replies) { h.Confirm(20, 20, Member{}) }, "waits true true"},
		"a confirmation up to 19": {func(h *Replies) { h.Confirm(19, 19, Member{}) }, "waits true waits"},
		"the same state":          {(*Replies).Release, "waits waits waits"},
		"the end of safe writes":  {func(h *Replies) { h.SetState(&insync.State{}); h.Release() }, "true true true"},
		"an overdue word":         {func(h *Replies) { h.SetOverdue(true) }, "waits false waits"},
		"a lost link":             {(*Replies).Fail, "false false false"},
		"a new role":              {(*Replies).Reset, "false false false"},
	} {
		h := newReplies(t)
		var all []*wait
		for _, offset := range []int64{30, 10, 20} {
			w, _ := h.enqueue(offset, offset == 10)
			all = append(all, w)
		}

		tt.event(h)
		var got []string
		for _, w := range all {
			select {
			case ok := <-w.over:
				got = append(got, strconv.FormatBool(ok))
			default:
				got = append(got, "waits")
			}
		}
		if strings.Join(got, " ") != tt.want || len(h.waits) != strings.Count(tt.want, "waits") {
			t.Errorf("%s: got %q with %d in the queue, want %s", name, got, len(h.waits), tt.want)
		}
	}
}

func TestConfirmationDoesNotOutliveAReset(t *testing.T) {
	h := newReplies(t)
	h.Confirm(100, 100, Member{})
	if !h.Await(engine.Waiter{}, 100, false) {
		t.Error("a confirmed offset is refused")
	}
	h.Reset()
	if w, _ := h.enqueue(0, false); w == nil {
		t.Error("an offset of the next history need not wait")
	}
}

func TestOnlyAReplicaThatTrailsTheOthersIsBlamed(t *testing.T) {
	last := Member{ID: [40]byte{1}}
	for othersTake, blamed := range map[time.Duration]bool{time.Millisecond: true, 50 * time.Millisecond: false, 99 * time.Millisecond: false} {
		h, began := newReplies(t), time.Unix(1, 0)
		at := func(d time.Duration) { h.now = func() time.Time { return began.Add(d) } }
		at(0)
		w, _ := h.enqueue(10, false)
		at(othersTake)
		h.Confirm(0, 10, Member{})

		at(100 * time.Millisecond)
		meanwhile, _ := h.Awaited(10, last)
		h.Confirm(10, 10, last)
		<-w.over
		if (w.last.ID == last.ID) != blamed || meanwhile.ID != w.last.ID {
			t.Errorf("the others take %v of 100 ms: blamed is %x, and meanwhile %x", othersTake, w.last.ID[0], meanwhile.ID[0])
		}
	}
}
