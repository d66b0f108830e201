package bus

import (
	"crypto/rand"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/protocol"
)

// rejoinPatience is how long SETSLOT waits for a primary that was cut off to hear that it has not
// been replaced.
const rejoinPatience = 6 * time.Second

// CheckSetSlot returns the error with which the machine would refuse cmd. If mayWait is set, it
// retries after model.ErrMayBeReplaced, because that error is temporary and tools give up at the first
// error. For the same reason, a command that opens a slot waits for the end of a recovery.
func (b *Bus) CheckSetSlot(cmd model.SetSlot, mayWait bool) error {
	opens := cmd.Action == model.SlotMigrating || cmd.Action == model.SlotImporting
	for end := b.clock.Now().Add(rejoinPatience); ; {
		var refusal error
		if err := b.callForClient(untilRun, func(m *protocol.Machine, _ model.Times) { refusal = m.CheckSetSlot(cmd) }); err != nil {
			return err
		}
		temporary := refusal == model.ErrMayBeReplaced || refusal == nil && opens && b.View().Recovery.Active
		if !temporary || !mayWait || b.clock.Now().After(end) {
			return refusal
		}
		select {
		case <-b.clock.After(time.Duration(model.TickPeriod) * time.Millisecond):
		case <-b.quit:
			return ErrStopping
		}
	}
}

// AwaitDeletion waits until the keys are gone that this node is deleting because it has lost the slot. An import would
// take them for the rest of an interrupted move, and accept no others. The caller must hold no slot locks.
func (b *Bus) AwaitDeletion(slot int) {
	if b.AwaitView() == nil {
		b.apply.wait(func() bool { return !b.apply.dropping.Has(slot) })
	}
}

// PrepareImport waits a moment until a primary without slots has been confirmed by the others and
// has its replicas in the in-sync set. It would refuse the first keys otherwise.
func (b *Bus) PrepareImport() {
	again := b.clock.NewTicker(handPoll)
	defer again.Stop()
	for end := b.clock.Now().Add(handPatience); b.clock.Now().Before(end); {
		if b.callForClient(untilShown, func(m *protocol.Machine, now model.Times) { m.ExpectSlots(now) }) != nil {
			return
		}
		if safe := b.View().Safe; safe.Mixed || safe.Leads && len(safe.Must) >= min(b.OwnLiveReplicas(), 1) {
			return
		}
		select {
		case <-again.C:
		case <-b.quit:
		}
	}
}

// handPatience is the minimum time that SETSLOT NODE waits for the other shard when safe writes are
// on.
const handPatience = 5 * time.Second

// HandSlot runs SETSLOT NODE when safe writes are on. Both shards must then agree on the owner
// (model.HandSlot). It waits for that only if mayBlock is set, which it is not in a transaction.
func (b *Bus) HandSlot(cmd model.SetSlot, limit time.Duration, mayBlock bool) error {
	until := untilShown
	if !mayBlock {
		until = untilSaved
	}
	end := b.clock.Now().Add(max(limit, handPatience))
	again := b.clock.NewTicker(handPoll)
	defer again.Stop()
	hand := model.HandSlot{Slot: cmd.Slot, Node: cmd.Node, ID: newMove()}
	for {
		var r model.AdminReply
		var refusal error
		err := b.callForClient(until, func(m *protocol.Machine, now model.Times) {
			r, refusal = m.Admin(now, hand)
			_, hand.Asked = m.View().Safe.Move(hand.ID)
		})
		if err == nil {
			err = refusal
		}
		switch {
		case err != nil:
			return err
		case r.Pending == "":
			return nil
		case !mayBlock || b.clock.Now().After(end):
			return model.AdminError("ERR Slot " + strconv.Itoa(cmd.Slot) + " has not been handed over yet: " + r.Pending)
		}
		select {
		case <-again.C:
		case <-b.quit:
		}
	}
}

func newMove() (id model.MoveID) {
	var b [len(id) / 2]byte
	rand.Read(b[:])
	hex.Encode(id[:], b[:])
	return id
}

// handPoll is how often a waiting SETSLOT checks its progress.
const handPoll = 2 * time.Millisecond

// FollowSetSlot carries out a SETSLOT from this replica's primary, and returns when it is saved.
func (b *Bus) FollowSetSlot(cmd model.SetSlot) {
	cmd.Propagated = true
	b.call(untilSaved, func(m *protocol.Machine, now model.Times) {
		m.Admin(now, cmd)
		b.early.note(m.View(), cmd)
	})
}

// earlyMarks keeps SETSLOT commands from the primary that name a node which this replica does not know
// yet, as happens just after it has joined. The machine ignores them, so they are applied again later.
type earlyMarks struct {
	primary model.NodeID
	bySlot  map[int]model.SetSlot
}

// note records the primary's latest SETSLOT for a slot.
func (e *earlyMarks) note(v *model.View, cmd model.SetSlot) {
	if p := v.Myself().Primary; e.bySlot == nil || e.primary != p {
		*e = earlyMarks{p, map[int]model.SetSlot{}}
	}
	delete(e.bySlot, cmd.Slot)
	if id, ok := model.ParseID(cmd.Node); ok && cmd.Action != model.SlotNode && v.Node(id) == nil {
		e.bySlot[cmd.Slot] = cmd
	}
}

// apply opens the slots whose nodes and owners are known by now. The machine refuses those
// that have changed hands meanwhile.
func (e *earlyMarks) apply(m *protocol.Machine, now model.Times) {
	if len(e.bySlot) == 0 {
		return
	}
	v := m.View()
	if v.Myself().Primary != e.primary {
		e.bySlot = nil
	}
	for slot, cmd := range e.bySlot {
		if id, _ := model.ParseID(cmd.Node); v.Node(id) != nil && v.Owner(slot) != nil {
			delete(e.bySlot, slot)
			m.Admin(now, cmd)
		}
	}
}

// SlotStates returns the open slots of this node in the form that a full sync sends to
// replicas: slot<id, for each that is imported, slot>id, for each that migrates.
func (b *Bus) SlotStates() string {
	return appendSlotStates(b.view.Load().Markers())
}

func appendSlotStates(migrating, importing []model.SlotMark) string {
	var out strings.Builder
	write := func(marks []model.SlotMark, arrow byte) {
		for _, m := range marks {
			out.WriteString(strconv.Itoa(int(m.Slot)))
			out.WriteByte(arrow)
			out.WriteString(m.Node.String())
			out.WriteByte(',')
		}
	}
	write(importing, '<')
	write(migrating, '>')
	return out.String()
}

// LoadSlotStates replaces what this replica knew of open slots with the primary's, from a
// full sync. If the text is damaged it changes nothing.
func (b *Bus) LoadSlotStates(text string) {
	cmd, ok := parseSlotStates(text)
	if !ok {
		b.opt.Log.Warn("Cannot read the migrating and importing slots that came with the full sync")
		return
	}
	b.call(untilSaved, func(m *protocol.Machine, now model.Times) {
		if !m.View().Myself().Flags.Has(model.FlagReplica) {
			return
		}
		m.Admin(now, cmd)
		b.early = earlyMarks{}
		for i, mark := range slices.Concat(cmd.Migrating, cmd.Importing) {
			open := model.SetSlot{Slot: int(mark.Slot), Action: model.SlotImporting, Node: mark.Node.String(), Propagated: true}
			if i < len(cmd.Migrating) {
				open.Action = model.SlotMigrating
			}
			b.early.note(m.View(), open)
		}
	})
}

func parseSlotStates(text string) (cmd model.LoadMarkers, ok bool) {
	for text != "" {
		item, rest, _ := strings.Cut(text, ",")
		text = rest
		i := strings.IndexAny(item, "<>")
		if i < 0 {
			return cmd, false
		}
		slot, err := strconv.ParseUint(item[:i], 10, 16)
		id, ok := model.ParseID(item[i+1:])
		if err != nil || slot >= model.SlotCount || !ok {
			return cmd, false
		}
		mark := model.SlotMark{Slot: uint16(slot), Node: id}
		if item[i] == '<' {
			cmd.Importing = append(cmd.Importing, mark)
		} else {
			cmd.Migrating = append(cmd.Migrating, mark)
		}
	}
	return cmd, true
}
