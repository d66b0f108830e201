package importer

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
)

// trackingFeed learns of changes as a client-side cache does (CLIENT TRACKING, since Redis 6).
// untracked.go deals with what it misses.
type trackingFeed struct {
	s     *shard
	link  *link
	asks  sync.Mutex // held by catchUp
	pongs chan struct{}
}

// openTracking asks the server to report each key that changes, by any client, by expiry or by
// eviction.
func openTracking(ctx context.Context, s *shard) (*trackingFeed, error) {
	l, err := s.o.open(ctx, s.addr)
	if err != nil {
		return nil, err
	}
	for _, args := range [][]string{{"HELLO", "3"}, {"CLIENT", "TRACKING", "ON", "BCAST"}} {
		if _, err := l.one(args...); err != nil {
			l.Close()
			return nil, err
		}
	}
	return &trackingFeed{s: s, link: l, pongs: make(chan struct{}, 1)}, nil
}

func (f *trackingFeed) run(context.Context) error {
	defer f.link.Close()
	for {
		if err := f.link.SetDeadline(time.Now().Add(replyTime)); err != nil {
			return err
		}
		v, err := f.link.Next()
		switch {
		case err != nil:
			return fmt.Errorf("%s: the connection that reports changes is lost: %w", f.s.addr, err)
		case v.Kind != resp.Push:
			select {
			case f.pongs <- struct{}{}:
			default:
			}
		case len(v.Elems) != 2 || v.Elems[0].Text() != "invalidate":
		case v.Elems[1].Null:
			f.s.markFlush()
		default:
			for _, name := range v.Elems[1].Elems {
				f.s.markName(name.Text())
			}
		}
	}
}

// catchUp sends two PINGs. The reply to the first may overtake what changed right before it.
func (f *trackingFeed) catchUp(ctx context.Context) error {
	f.asks.Lock()
	defer f.asks.Unlock()
	for range 2 {
		select {
		case <-f.pongs: // of an earlier call
		default:
		}
		if _, err := f.link.Write(resp.AppendCommandStrings(nil, "PING")); err != nil {
			return err
		}
		select {
		case <-f.pongs:
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(replyTime):
			return errors.New(f.s.addr + " does not answer")
		}
	}
	return nil
}
