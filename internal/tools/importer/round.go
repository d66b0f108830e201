package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/transfer"
)

// round is one try to bring origin and target in step and to hand over. If a connection to
// the origin is lost, so is what changed meanwhile, and another round begins: it copies all
// keys again and deletes what the origin no longer has.
type round struct {
	t    *tool
	from *origin
	to   *target

	ctx          context.Context
	cancel       context.CancelCauseFunc
	wg           sync.WaitGroup
	pausedUntil  time.Time              // the origin takes no writes before
	exactIndexes bool                   // see readIndexes
	defined      *transfer.Plan         // the last result of define
	expiring     atomic.Bool            // a key with a TTL was copied
	marks        atomic.Bool            // the target may have a key that BLESS protects
	incarnations map[string]incarnation // of the target's primaries when the round began
	copied       atomic.Int64
	sweeping     sync.Mutex // held by sweepFlushed, so that the hand-over waits for a sweep under way

	mu      sync.Mutex
	refused map[key]string // by the target
	inexact map[key]string // destinations of compaction rules; see compareBuckets
	suspect []key          // that differed when they were compared

	sendingLarge sync.Mutex // held while a very large value is on its way to the target

	unknownTypes []string // that noteUnknownType has reported; guarded by mu
}

const (
	workers   = 2 // for each shard
	turnEvery = 100 * time.Millisecond
	askEvery  = 5 * time.Second
)

// start runs f beside the others. The round ends with its error.
func (r *round) start(f func() error) {
	r.wg.Go(func() {
		if err := f(); err != nil {
			r.cancel(err)
		}
	})
}

func (r *round) refuse(k key, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.refused[k] = err.Error()
}

// run carries out the round. again says that the target may have keys that the origin lacks.
func (r *round) run(ctx context.Context, again bool) error {
	r.ctx, r.cancel = context.WithCancelCause(ctx)
	r.refused, r.inexact = map[key]string{}, map[key]string{}
	defer r.wg.Wait()
	defer r.cancel(nil)
	var err error
	if r.incarnations, err = r.to.incarnations(r.ctx); err != nil {
		return err
	}
	for _, s := range r.from.shards {
		defer s.end()
	}
	if err := r.copyAndHandOver(again); err != nil {
		// The error of another goroutine closes all connections, so err may be only a consequence of it.
		return cmp.Or(context.Cause(r.ctx), err)
	}
	return nil
}

func (r *round) copyAndHandOver(again bool) error {
	r.start(func() error { return r.every(askEvery, r.watchTarget) })
	for _, s := range r.from.shards {
		if r.from.tracks {
			if err := r.openFeed(s); err != nil {
				return err
			}
			r.start(func() error { return s.feed.run(r.ctx) })
			r.start(func() error {
				return r.every(askEvery, func() error {
					return errors.Join(s.feed.catchUp(r.ctx), s.scanAll(r.ctx, false), s.checkUntracked(r.ctx))
				})
			})
		}
		if err := s.checkUntracked(r.ctx); err != nil {
			return err
		}
		for range workers {
			r.start(func() error { return r.worker(r.ctx, s) })
		}
		r.start(func() error { return r.every(turnEvery, func() error { s.turn(); return nil }) })
	}
	if err := r.pass(again || !r.from.tracks); err != nil {
		return err
	}
	r.start(func() error { return r.every(askEvery, r.sweepFlushed) })
	return r.handOver()
}

// every runs f again and again until the round ends.
func (r *round) every(pause time.Duration, f func() error) error {
	t := time.NewTicker(pause)
	defer t.Stop()
	for {
		select {
		case <-r.ctx.Done():
			return nil
		case <-t.C:
			if err := f(); err != nil {
				return err
			}
		}
	}
}

// wait shows how far the round has come until ok returns true.
func (r *round) wait(ok func() bool, line func() string) error {
	t := time.NewTicker(50 * time.Millisecond)
	defer t.Stop()
	for !ok() {
		select {
		case <-r.ctx.Done():
			return context.Cause(r.ctx)
		case <-t.C:
			r.t.out.Status(line())
		}
	}
	return nil
}

// behind returns how many keys are older at the target, and whether a pass goes on.
func (r *round) behind() (keys int, passing bool) {
	for _, s := range r.from.shards {
		n, p := s.left()
		keys, passing = keys+n, passing || p
	}
	return keys, passing
}

// pass copies all keys, and whatever changes meanwhile. sweep says to look for keys that the
// origin lacks, too. It repeats that for a shard that has lost sight of its changes.
func (r *round) pass(sweep bool) error {
	total := int64(0)
	shards := r.from.shards
	for len(shards) > 0 {
		for _, s := range shards {
			l, err := s.o.open(r.ctx, s.addr)
			if err != nil {
				return err
			}
			sizes, err := databases(l)
			l.Close()
			if err != nil {
				return err
			}
			for _, n := range sizes {
				total += n
			}
			s.locked(func() { s.scans++ }) // before wait looks
			r.start(func() error {
				defer s.locked(func() { s.scans-- })
				return s.scanAll(r.ctx, true)
			})
		}
		began := time.Now()
		err := r.wait(func() bool { _, passing := r.behind(); return !passing }, func() string {
			n := r.copied.Load()
			rate := float64(n) / time.Since(began).Seconds()
			left := ""
			if n > 0 && n < total {
				left = fmt.Sprintf(", %.0f s left", float64(total-n)/rate)
			}
			return fmt.Sprintf("%d of %d keys are copied, %.0f a second%s", min(n, total), total, rate, left)
		})
		if err != nil {
			return err
		}
		if sweep {
			if err := r.sweep(); err != nil {
				return err
			}
		}
		shards, sweep = nil, false
		for _, s := range r.from.shards {
			if s.lost.Swap(false) {
				shards, sweep = append(shards, s), true
			}
		}
	}
	return nil
}

// sweepFlushed sweeps if a database was flushed.
func (r *round) sweepFlushed() error {
	r.sweeping.Lock()
	defer r.sweeping.Unlock()
	any := false
	for _, s := range r.from.shards {
		any = s.flushed.Swap(false) || any
	}
	if !any {
		return nil
	}
	return r.sweep()
}

// sweep finds keys at the target that the origin lacks. They count as changed, and are then
// deleted as such.
func (r *round) sweep() error {
	return r.eachSurplusKey(r.ctx, func(s *shard, k key) { s.locked(func() { s.mark(k) }) })
}

// eachSurplusKey calls found for each key of the target that the origin lacks.
func (r *round) eachSurplusKey(ctx context.Context, found func(*shard, key)) error {
	links := map[*shard]*link{}
	defer func() {
		for _, l := range links {
			l.Close()
		}
	}()
	for _, s := range r.from.shards {
		l, err := s.o.open(ctx, s.addr)
		if err != nil {
			return err
		}
		links[s] = l
	}
	for _, addr := range r.to.primaries() {
		l, err := r.to.open(ctx, addr)
		if err != nil {
			return err
		}
		defer l.Close()
		sizes, err := databases(l)
		if err != nil {
			return err
		}
		for db := range sizes {
			err := scan(l, db, func(names []string) error {
				by := map[*shard][][]string{}
				for _, name := range names {
					s := r.from.shard(db, name)
					by[s] = append(by[s], []string{"EXISTS", name})
				}
				for s, cmds := range by {
					var failed error
					err := links[s].run(db, cmds, func(i int, v resp.Reply) {
						switch {
						case client.HasCode(v.Err(), "MOVED"):
							failed = errTopology
						case v.Err() != nil:
							failed = fmt.Errorf("%s: EXISTS: %w", s.addr, v.Err())
						case v.Int == 0:
							found(s, key{db, cmds[i][1]})
						}
					})
					if err := errors.Join(err, failed); err != nil {
						return err
					}
				}
				return nil
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// compareAll compares all keys while they change, and remembers those that differ.
func (r *round) compareAll() error {
	var compared atomic.Int64
	var open atomic.Int64
	open.Store(int64(len(r.from.shards)))
	for _, s := range r.from.shards {
		s.locked(func() { s.noted, s.many = map[key]struct{}{}, false })
		r.start(func() error {
			defer open.Add(-1)
			return r.compareShard(s, &compared)
		})
	}
	began := time.Now()
	err := r.wait(func() bool { return open.Load() == 0 }, func() string {
		n := compared.Load()
		return fmt.Sprintf("%d keys are compared, %.0f a second", n, float64(n)/time.Since(began).Seconds())
	})
	if err == nil && r.ctx.Err() == nil {
		r.t.say("Compared %s in %.1f s", keysText(compared.Load()), time.Since(began).Seconds())
	}
	return errors.Join(err, context.Cause(r.ctx))
}

func (r *round) compareShard(s *shard, compared *atomic.Int64) error {
	l, err := s.o.open(r.ctx, s.addr)
	if err != nil {
		return err
	}
	defer l.Close()
	from, err := s.o.open(r.ctx, s.addr)
	if err != nil {
		return err
	}
	defer from.Close()
	to := r.to.writer()
	defer to.close()
	sizes, err := databases(l)
	if err != nil {
		return err
	}
	for db := range sizes {
		err := scan(l, db, func(names []string) error {
			if len(names) == 0 {
				return nil
			}
			keys := make([]key, len(names))
			for i, name := range names {
				keys[i] = key{db, name}
			}
			differ, err := r.compare(r.ctx, from, to, keys)
			compared.Add(int64(len(keys)))
			r.mu.Lock()
			defer r.mu.Unlock()
			r.suspect = append(r.suspect, differ...)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// compareAgain compares those keys that have changed since the check or differed in it, once
// nothing changes any more, and returns what still differs.
func (r *round) compareAgain() (differ []key, err error) {
	todo := map[key]struct{}{}
	for _, k := range r.suspect {
		todo[k] = struct{}{}
	}
	for _, s := range r.from.shards {
		s.locked(func() { maps.Copy(todo, s.noted) })
	}
	by := map[*shard]map[int][]key{}
	for k := range todo {
		s := r.from.shard(k.db, k.name)
		if by[s] == nil {
			by[s] = map[int][]key{}
		}
		by[s][k.db] = append(by[s][k.db], k)
	}
	to := r.to.writer()
	defer to.close()
	for s, dbs := range by {
		from, err := s.o.open(r.ctx, s.addr)
		if err != nil {
			return nil, err
		}
		defer from.Close()
		for _, keys := range dbs {
			for page := range slices.Chunk(keys, takeMost) {
				d, err := r.compare(r.ctx, from, to, page)
				if err != nil {
					return nil, err
				}
				differ = append(differ, d...)
			}
		}
	}
	return differ, nil
}

// names lists some keys for people.
func names(keys []key) string {
	var some []string
	for _, k := range keys[:min(len(keys), 5)] {
		some = append(some, strconv.Quote(k.name))
	}
	if len(keys) > len(some) {
		some = append(some, "...")
	}
	return strings.Join(some, ", ")
}
