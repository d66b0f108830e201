package proxy

import (
	"slices"
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
)

// A reply must not overtake the invalidations for earlier writes. On a shared link the owner sends those first,
// so they have arrived when the reply has. A reply that comes another way needs catchUp.

// releaseBefore puts the held invalidations before the next reply, except those that may be about the replies to
// the given calls, which the client does not have yet.
func (k *caching) releaseBefore(b engine.Batch, unanswered ...*call) {
	k.followView()
	k.pushMu.Lock()
	defer k.pushMu.Unlock()
	if len(k.held) == 0 {
		return
	}

	named, scripts := map[string]bool{}, false
	for _, one := range unanswered {
		for _, r := range append(slices.Clip(one.before), one.request) {
			scripts = scripts || r.spec.Program != nil
			r.spec.EachKey(r.argv, func(arg int, _ command.KeyFlags) { named[string(r.argv[arg])] = true })
		}
	}

	b.WithReplies(func() {
		var kept [][][]byte
		for _, keys := range k.held {
			others := slices.DeleteFunc(slices.Clone(keys), func(key []byte) bool { return named[string(key)] })
			all := len(keys) == 0
			if all || len(others) > 0 {
				k.deliver(others)
			}

			// A script may have read any key. An invalidation that is sent twice does no harm.
			if scripts || len(others) < len(keys) || (all && len(named) > 0) {
				kept = append(kept, keys)
			}
		}
		k.held = kept
	})
}

// followView lets the flush for a slot's new owner precede the next reply, instead of waiting for Proxy.supervise.
func (k *caching) followView() {
	if p := k.c.p; p.cachesView.Load() != p.o.View() {
		p.checkCaches()
	}
}

// catchUp waits for the invalidations that the primaries have sent so far. If one is too slow, the client is told to
// drop its cache instead.
func (k *caching) catchUp() {
	p, complete := k.c.p, true
	k.followView()

	k.mu.Lock()
	answers, asked := make(chan bool, len(k.at)), 0
	for _, r := range k.at {
		if r.link.stalledFor() >= patience {
			complete = false
			continue
		}
		g := r.link.start("", newCall(p.request("cluster", "forward", "find", "0"), noSlot))
		asked++
		p.spawn(func() {
			g.done.Wait()
			answers <- g.calls[0].state == answered
		})
	}
	k.mu.Unlock()

	late := time.After(patience)
	for ; asked > 0 && complete; asked-- {
		select {
		case complete = <-answers:
		case <-late:
			complete = false
		}
	}
	if !complete {
		k.invalidate(nil)
	}
}

// invalidationsFirst precedes the reply to a command that has run by itself. queue is that of its transaction.
func (c *Client) invalidationsFirst(b engine.Batch, r request, queue []request) {
	if k := c.caching; k != nil && !c.tx.open {
		c.BeforeWait()
		k.catchUp()
		k.releaseBefore(b, &call{request: r, before: queue})
	}
}
