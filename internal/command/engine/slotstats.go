package engine

import (
	"sync/atomic"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
)

// SlotUsage is what the commands on one slot have cost since counting began: time in
// nanoseconds, bytes of requests (In), and bytes of replies, of messages on shard channels
// and of effects sent to replicas (Out).
type SlotUsage struct {
	Nanos, In, Out atomic.Int64
}

func (u *SlotUsage) reset() {
	u.Nanos.Store(0)
	u.In.Store(0)
	u.Out.Store(0)
}

// slotStats counts by slot while cluster-slot-stats-enabled is on. While it is off, on is
// nil and kept keeps the counts; the only cost is one check a batch.
type slotStats struct {
	on   atomic.Pointer[[store.Slots]SlotUsage]
	kept atomic.Pointer[[store.Slots]SlotUsage]
}

// CountSlots turns the statistics of slots on and off. Only one goroutine may call it at a
// time.
func (e *Engine) CountSlots(on bool) {
	st := &e.slotStats
	if on && st.kept.Load() == nil {
		st.kept.Store(new([store.Slots]SlotUsage))
	}
	if on {
		st.on.Store(st.kept.Load())
	} else {
		st.on.Store(nil)
	}
}

// SlotUsage returns the statistics of a slot, nil while they are off.
func (e *Engine) SlotUsage(slot int) *SlotUsage {
	if st := e.slotStats.on.Load(); st != nil {
		return &st[slot]
	}
	return nil
}

// ResetSlotUsage zeroes the statistics of the slots for which hit returns true, even while
// counting is off.
func (e *Engine) ResetSlotUsage(hit func(slot int) bool) {
	if st := e.slotStats.kept.Load(); st != nil {
		for slot := range st {
			if hit(slot) {
				st[slot].reset()
			}
		}
	}
}

// countSlot adds the command that has run to the statistics of its slot. mark is where
// its reply begins, nanos the time it took. Refused commands do not count.
// Queued commands have been counted by queueCommand, and blocked ones are counted when they
// are answered.
func (x *executor) countSlot(st *[store.Slots]SlotUsage, spec *command.Spec, argv [][]byte, mark replyMark, nanos int64) {
	c := &x.ctx
	if x.meter.skipped {
		return
	}
	slot, in, effects := -1, commandSize(argv), 0
	if spec == x.e.exec {
		slot = int(x.multi.slot)
		in += len(multiCommand)
		if x.multi.neffects > 0 {
			effects = effectsSize(x.multi.neffects, len(x.multi.effects))
		}
	} else if len(c.Keys) > 0 {
		slot = int(c.Keys[0].Slot)
		effects = effectsSize(c.NEffects, len(c.Effects))
	} else if spec.Program != nil && x.script != nil { // a script counts for the first key that it has used
		slot, x.script.home = x.script.home, -1
	}
	if slot < 0 {
		return
	}
	u := &st[slot]
	u.Nanos.Add(nanos)
	u.In.Add(int64(in))
	out := int64(0)
	if x.special&specialReply == 0 && x.rule().original { // otherwise nobody gets the reply
		out = x.replies.since(mark)
	}
	if effects > 0 && x.e.Node != nil {
		out += int64(effects) * int64(x.e.Node.Replicas())
	}
	u.Out.Add(out)
}

func effectsSize(n, size int) int {
	if n > 1 {
		size += len(multiCommand) + len(execCommand)
	}
	return size
}

// countQueued adds the bytes of a command that MULTI has queued.
func (x *executor) countQueued(argv [][]byte, keys []command.Key) {
	if len(keys) == 0 {
		return
	}
	x.multi.slot = int16(keys[0].Slot)
	if st := x.e.slotStats.on.Load(); st != nil {
		st[keys[0].Slot].In.Add(int64(commandSize(argv)))
	}
}

// commandSize returns the length of a command as a RESP array.
func commandSize(argv [][]byte) int {
	n := headerSize(len(argv))
	for _, a := range argv {
		n += headerSize(len(a)) + len(a) + 2
	}
	return n
}

// headerSize returns the length of a type byte, a number and the end of the line.
func headerSize(n int) int {
	size := 4
	for ; n >= 10; n /= 10 {
		size++
	}
	return size
}
