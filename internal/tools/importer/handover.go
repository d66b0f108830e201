package importer

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
)

// handOver checks what was copied, waits for the operator, stops writes at the origin and
// brings over what changed last. From then on the target has everything.
func (r *round) handOver() error {
	if _, err := r.define(); err != nil {
		return err
	}
	if r.t.check && r.from.tracks {
		if err := r.compareAll(); err != nil {
			return err
		}
	}
	if err := r.report(); err != nil {
		return err
	}
	if r.from.tracks {
		// Scripts written for earlier releases wait for the first two words.
		r.t.say("In step: the target is in sync. Changed keys are copied continuously. Functions, SWAPDB and the last state of consumer groups follow at the hand-over.")
	} else {
		r.t.say("Copied. %s does not report changes, so later changes are copied at the hand-over, which takes as long as this copy did.", r.from.what)
	}
	if !r.t.now {
		r.t.say("Press Enter to hand over (or send SIGUSR1): writes at the origin are then paused, and you can switch your clients to the target. Ctrl-C stops without a hand-over.")
		chosen := false
		err := r.wait(func() bool {
			select {
			case <-r.t.chosen:
				chosen = true
			default:
			}
			return chosen
		}, func() string {
			n, _ := r.behind()
			return fmt.Sprintf("%d keys behind", n)
		})
		if err != nil {
			return err
		}
	}
	began := time.Now()
	if err := r.finish(); err != nil {
		return err
	}
	var replicas []string
	if !r.t.stopped {
		replicas = r.pauseSuccessors()
	}
	if !r.t.stopped && r.t.hold != untilUnpaused {
		r.t.say("Writes at the origin stay paused for another %v. After that they succeed at the origin and are not copied to the target.", r.t.hold)
	}
	what := "everything"
	if r.from.dbNamed {
		what = fmt.Sprintf("all keys of database %d, in its database %d", r.from.db, r.to.db)
	}
	if r.t.noFunctions {
		what += ", without functions"
	}
	if r.t.noIndexes {
		what += ", without search indexes"
	}
	if n := r.reportBuckets(); n > 0 {
		what += fmt.Sprintf(", except for the open buckets of the %s named above", keysText(n))
	}
	r.t.say("Handed over in %.1f s: %s has %s. Send your clients there.", time.Since(began).Seconds(), r.to.addr, what)
	if !r.t.stopped && r.t.hold == untilUnpaused {
		r.explainPause(replicas)
	}
	return nil
}

// finish completes the target while the origin takes no writes.
func (r *round) finish() error {
	complete := func() error {
		err := r.last()
		if err == nil {
			err = r.checkTarget()
		}
		if err == nil {
			err = r.defined.Finish(r.t.out)
		}
		return err
	}
	if r.t.stopped {
		return complete()
	}
	for lease := min(max(r.t.hold, firstLease/8), firstLease); ; lease *= 4 {
		err := r.whilePaused(lease, complete)
		if !errors.Is(err, errLapsed) || lease > longestLease {
			return err
		}
		r.t.say("Repeating the hand-over, because %v.", err)
		for _, s := range r.from.shards {
			if s.onlyExpires.Swap(false) {
				s.lost.Store(true)
			}
		}
	}
}

// last brings over what changed before writes stopped, and compares it.
func (r *round) last() error {
	if r.from.tracks {
		for _, s := range r.from.shards {
			if err := s.feed.catchUp(r.ctx); err != nil {
				return err
			}
			s.onlyExpires.Store(r.from.isTarget)
			if err := s.scanAll(r.ctx, false); err != nil { // a new database
				return err
			}
		}
	}
	if err := r.sweepFlushed(); err != nil {
		return err
	}
	all, err := r.catchUntracked()
	if err != nil {
		return err
	}
	all = all || !r.from.tracks
	for _, s := range r.from.shards {
		s.locked(func() { all = all || s.many })
		all = s.lost.Swap(false) || all
	}
	if all {
		if err := r.pass(true); err != nil {
			return err
		}
	}
	drained := func() error {
		return r.wait(func() bool { n, passing := r.behind(); return n == 0 && !passing }, func() string {
			n, _ := r.behind()
			return fmt.Sprintf("%d keys are left", n)
		})
	}
	if err := drained(); err != nil {
		return err
	}
	if err := r.checkTarget(); err != nil {
		return err
	}
	if same, err := r.sameCounts(); err != nil {
		return err
	} else if !same && !all {
		r.t.say("The two sides have different numbers of keys, so all keys are copied again.")
		all = true
		if err := errors.Join(r.pass(true), drained()); err != nil {
			return err
		}
	}
	if r.defined, err = r.define(); err != nil {
		return err
	}
	if !r.t.check {
		return r.report()
	}
	if all {
		r.suspect = nil
		if err := r.compareAll(); err != nil {
			return err
		}
	}
	differ, err := r.compareAgain()
	if err != nil {
		return err
	}
	if len(differ) > 0 { // nothing changes any more, so one more copy must do
		for _, k := range differ {
			s := r.from.shard(k.db, k.name)
			s.locked(func() { s.changed[k] = struct{}{} })
		}
		if err := drained(); err != nil {
			return err
		}
		if differ, err = r.compareAgain(); err != nil {
			return err
		}
	}
	if err := r.report(); err != nil {
		return err
	}
	if len(differ) > 0 {
		return final{fmt.Errorf("the target differs from the origin in %s: %s", keysText(len(differ)), names(differ))}
	}
	return nil
}

// report returns what the target could not take.
func (r *round) report() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.refused) == 0 {
		return nil
	}
	keys := slices.Collect(maps.Keys(r.refused))
	return final{fmt.Errorf("%s cannot be copied, for instance %q: %s", keysText(len(keys)), keys[0].name, r.refused[keys[0]])}
}
