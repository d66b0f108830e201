package keywriter

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/hashslot"
)

// Layout says where the keys of a target belong. It does not change once it is in use.
type Layout struct {
	Source string   // the node that has told it
	Owners []string // by slot; nil if Source takes all keys
	Nodes  []string // those that can be asked for a newer one
	Pins   hashslot.Pins
}

// owner returns the node for a key whose name has the given slot.
func (l *Layout) owner(db int, slot uint16) string {
	if l.Owners == nil {
		return l.Source
	}
	if pin, pinned := l.Pins[db]; pinned {
		slot = pin
	}
	return l.Owners[slot]
}

// Serves reports whether any keys belong to a node.
func (l *Layout) Serves(addr string) bool { return l.Owners == nil || slices.Contains(l.Owners, addr) }

// ReadFunc asks one node for the layout. It returns when ctx ends.
type ReadFunc func(ctx context.Context, addr string) (*Layout, error)

// Routes holds the latest layout of a target. It is safe for concurrent use.
type Routes struct {
	read   ReadFunc
	layout atomic.Pointer[Layout]
}

// NewRoutes returns routes that begin with a layout.
func NewRoutes(first *Layout, read ReadFunc) *Routes {
	r := &Routes{read: read}
	r.layout.Store(first)
	return r
}

// Layout returns the latest layout.
func (r *Routes) Layout() *Layout { return r.layout.Load() }

// Refresh reads the layout again, if possible from the node that has told the last one.
func (r *Routes) Refresh(ctx context.Context) error { return r.refresh(ctx, "", "") }

// refresh reads the layout again. It asks first before the other nodes, and suspect after them. Each may be "".
func (r *Routes) refresh(ctx context.Context, first, suspect string) error {
	old := r.Layout()
	addrs := []string{cmp.Or(first, old.Source)}
	for _, addr := range old.Nodes {
		if addr != "" && !slices.Contains(addrs, addr) {
			addrs = append(addrs, addr)
		}
	}
	if i := slices.Index(addrs, suspect); i >= 0 {
		addrs = append(slices.Delete(addrs, i, i+1), suspect)
	}

	now, err := AskAny(ctx, addrs, r.read)
	if err == nil {
		r.layout.Store(now)
	}
	return err
}

// suspicionTime is how long a node may be silent before others are asked.
const suspicionTime = time.Second

// Watch covers a wait for a primary of a cluster. If that takes long, and the cluster has given all its slots to
// others, it calls hangUp. A primary that is only slow is left alone. The caller calls stop after the wait.
func (r *Routes) Watch(ctx context.Context, addr string, hangUp func()) (stop func()) {
	if r.Layout().Owners == nil {
		return func() {}
	}

	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	timer := time.AfterFunc(suspicionTime, func() {
		defer close(done)
		for ; ctx.Err() == nil; sleep(ctx, suspicionTime) {
			err := r.refresh(ctx, "", addr)
			if err == nil && !r.Layout().Serves(addr) {
				hangUp()
				return
			}
		}
	})

	return func() {
		cancel()
		unused := timer.Stop()
		if !unused {
			<-done
		}
	}
}

// AskAny returns the first answer of some nodes, or the first error if all fail. It goes on to the next node when one
// fails or is silent, but still accepts a late answer. ask must return when its context ends.
func AskAny[T any](ctx context.Context, addrs []string, ask func(context.Context, string) (T, error)) (none T, err error) {
	type answer struct {
		value T
		err   error
	}
	answers := make(chan answer, len(addrs))
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	for open := len(addrs); open > 0; {
		if len(addrs) > 0 {
			addr := addrs[0]
			addrs = addrs[1:]
			asking.Go(func() {
				value, err := ask(ctx, addr)
				answers <- answer{value, err}
			})
		}

		select {
		case a := <-answers:
			if a.err == nil {
				return a.value, nil
			}
			err = cmp.Or(err, a.err)
			open--
		case <-time.After(suspicionTime):
		}
	}
	return none, err
}

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
