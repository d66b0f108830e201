package backup

import (
	"bytes"
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// slowExport delays and counts the requests for definitions.
type slowExport struct {
	net.Conn
	asked *atomic.Int32
}

func (c slowExport) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte("DEFINITIONS")) {
		c.asked.Add(1)
		time.Sleep(3 * time.Second)
	}
	return c.Conn.Write(b)
}

func TestSlowDefinitionsDelayOnlyTheFirstAndTheLastPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, asked := recorderOn(t, t.TempDir()), new(atomic.Int32)
		r.cluster, r.streams = true, []*stream{{addr: "node"}}
		r.login.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			conn, err := answering("").Dial(ctx, addr)
			return slowExport{conn, asked}, err
		}
		r.workers.Go(func() { r.followDefinitions(t.Context()) })
		t.Cleanup(r.workers.Wait)

		conn, err := r.login.Open(t.Context(), "node")
		check(t, err)
		poll := func(which string, wantDelay bool) {
			began := time.Now()
			check(t, (&poller{r: r}).queryData(&answer{addr: "node"}, &contact{conn: conn, noConfig: true}))
			if took := time.Since(began); (took > 0) != wantDelay {
				t.Errorf("%s poll took %v", which, took)
			}
		}

		poll("the first", true)
		time.Sleep(6500 * time.Millisecond) // into the second reading in the background
		poll("a later", false)
		if n := asked.Load(); n != 3 {
			t.Errorf("the definitions were read %d times, want 3", n)
		}

		r.mu.Lock()
		r.exported = time.Time{}
		r.mu.Unlock()
		time.Sleep(patience)
		poll("the last", true)
	})
}
