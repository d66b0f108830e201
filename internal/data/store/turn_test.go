package store

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
)

// Preempt aborts a less important holder and keeps its kind from the turn until resume, while
// more important requests overtake it in the queue.
func TestPreempt(t *testing.T) {
	st := newTest(t, 1)
	synctest.Test(t, func(t *testing.T) {
		got := make(chan Purpose, purposes)
		// ask queues for the turn, and holds it until its context ends.
		ask := func(p Purpose) (context.Context, context.CancelCauseFunc) {
			ctx, abort := context.WithCancelCause(t.Context())
			go func() {
				if release, err := st.TakeTurn(ctx, p, abort); err == nil {
					got <- p
					<-ctx.Done()
					release()
				}
			}()
			synctest.Wait()
			return ctx, abort
		}
		expect := func(when string, want ...Purpose) {
			t.Helper()
			synctest.Wait()
			var have []Purpose
			for len(got) > 0 {
				have = append(have, <-got)
			}
			if fmt.Sprint(have) != fmt.Sprint(want) {
				t.Fatalf("%s: the turn went to %v, want %v", when, have, want)
			}
		}
		transfer, _ := ask(ForTransfer)
		_, giveUp := ask(ForSave)
		ask(ForRewrite)
		save, endSave := ask(ForSave)
		giveUp(nil)
		expect("at first", ForTransfer)

		resume := st.Preempt(ForSave, "test")
		expect("after Preempt", ForSave)
		if err := context.Cause(transfer); !errors.Is(err, ErrSnapshotAborted) {
			t.Errorf("the transfer ended with %v, want %v", err, ErrSnapshotAborted)
		}
		if st.Preempt(ForSave, "test")(); save.Err() != nil {
			t.Error("Preempt aborted a snapshot of the same importance")
		}
		endSave(nil)
		expect("before resume")
		resume()
		expect("after resume", ForRewrite)
	})
}
