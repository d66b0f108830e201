package bus

import (
	"time"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/protocol"
)

// LeaveWhole records that another node is about to take the slots with all their data. Keys that are
// still here after its claim can then be deleted (model.Whole).
func (b *Bus) LeaveWhole(each func(slot func(int))) {
	set := new(model.SlotSet)
	each(set.Add)
	b.call(untilSaved, func(m *protocol.Machine, now model.Times) { m.Admin(now, model.Whole{Slots: set}) }) // cannot fail
}

// Revoke ends the offer of slots to another node (model.Revoke).
func (b *Bus) Revoke(from string, each func(slot func(int))) {
	id, ok := model.ParseID(from)
	if !ok {
		return
	}
	set := new(model.SlotSet)
	each(set.Add)
	b.call(untilSaved, func(m *protocol.Machine, now model.Times) { m.Admin(now, model.Revoke{Slots: set, From: id}) }) // cannot fail
}

// Outbid keeps slots here for good (model.Outbid), and reports whether that is saved.
func (b *Bus) Outbid(successor string, each func(slot func(int))) bool {
	id, _ := model.ParseID(successor) // an unknown node is refused
	set := new(model.SlotSet)
	each(set.Add)
	var refused error
	err := b.callForClient(untilSaved, func(m *protocol.Machine, now model.Times) {
		_, refused = m.Admin(now, model.Outbid{Slots: set, Successor: id})
	})
	return err == nil && refused == nil
}

// TakeSlots makes this node the owner of slots that it has received with their data from
// another node (model.TakeSlots). When it returns, the claim is saved and on its way to
// all members, and commands on the slots are served. The caller must hold no slot locks.
// each visits the slots. Nothing is taken once until has passed. After ErrStopping the
// slots may or may not have been taken.
func (b *Bus) TakeSlots(from string, until time.Time, each func(take func(slot int))) error {
	id, ok := model.ParseID(from)
	if !ok {
		return model.AdminError("ERR Unknown node name: " + from)
	}
	if err := b.mayChange(model.TakeSlots{}); err != nil {
		return err
	}
	set := new(model.SlotSet)
	each(set.Add)
	limit := max(b.now().Mono+model.Millis(time.Until(until).Milliseconds()), 1)
	var err error
	if !b.call(untilShown, func(m *protocol.Machine, now model.Times) {
		_, err = m.Admin(now, model.TakeSlots{Slots: set, From: id, Until: limit})
	}) {
		return ErrStopping
	}
	return err
}

// OfferSlots says whether this node may still give slots away in a move (model.OfferSlots).
func (b *Bus) OfferSlots(move string, over bool) {
	if id, ok := model.ParseID(move); ok {
		b.call(untilSaved, func(m *protocol.Machine, now model.Times) { m.Admin(now, model.OfferSlots{ID: id, Over: over}) }) // cannot fail
	}
}

// AwaitSlots prepares this node for slots that are to come from another (model.AwaitSlots),
// GiveSlots gives slots of this node to another (model.GiveSlots). each visits them. If pending
// is not empty, it says why the call has to be repeated. After ErrStopping the slots may or may
// not have been given.
func (b *Bus) AwaitSlots(move, from string, each func(visit func(slot int))) (pending string, err error) {
	return b.moveSlots(move, from, each, func(id, from model.NodeID, slots *model.SlotSet) model.Command {
		return model.AwaitSlots{ID: id, From: from, Slots: slots}
	})
}

func (b *Bus) GiveSlots(move, to string, each func(visit func(slot int))) (pending string, err error) {
	return b.moveSlots(move, to, each, func(id, to model.NodeID, slots *model.SlotSet) model.Command {
		return model.GiveSlots{ID: id, To: to, Slots: slots}
	})
}

func (b *Bus) moveSlots(move, other string, each func(visit func(slot int)), cmd func(id, other model.NodeID, slots *model.SlotSet) model.Command) (pending string, err error) {
	id, ok1 := model.ParseID(move)
	node, ok2 := model.ParseID(other)
	if !ok1 || !ok2 {
		return "", model.AdminError("ERR Unknown node name: " + other)
	}
	set := new(model.SlotSet)
	each(set.Add)
	c := cmd(id, node, set)
	if err := b.mayChange(c); err != nil {
		return "", err
	}
	var r model.AdminReply
	if !b.call(untilShown, func(m *protocol.Machine, now model.Times) { r, err = m.Admin(now, c) }) {
		return "", ErrStopping
	}
	return r.Pending, err
}
