package configmerge

import (
	"context"
	"sync"
)

// Unflushed reports whether Flush has anything to do. It is cheap enough for every batch of commands.
func (k *Keeper) Unflushed() bool { return k.flushed.Load() < k.awaited.Load() }

// MarkUnflushed makes the next Flush pass the table on, although nothing has changed here.
func (k *Keeper) MarkUnflushed() { k.awaited.Add(1) }

// Flush saves the changes made here so far, and gives them to the peers that want chooses. A node
// that has a change in its data but not in its table would undo it when it next leads. Flush asks
// each peer once. Failures are logged, and the change then spreads as any other does.
func (k *Keeper) Flush(ctx context.Context, want func(id string) bool) {
	target := k.awaited.Load()
	k.flushMu.Lock()
	defer k.flushMu.Unlock()
	if k.flushed.Load() >= target {
		return
	}
	defer k.flushed.Store(k.awaited.Load())
	k.Share(ctx, want)
}

// Share is Flush for changes of any part.
func (k *Keeper) Share(ctx context.Context, want func(id string) bool) {
	if !k.opt.On() {
		return
	}
	me := k.opt.Me()
	k.mu.Lock()
	k.record(me.ID)
	k.keep()
	k.mu.Unlock()
	k.kick()
	var wg sync.WaitGroup
	for _, p := range k.opt.Peers() {
		if want(p.ID) {
			wg.Go(func() { k.agree(ctx, p, "") })
		}
	}
	wg.Wait()
}
