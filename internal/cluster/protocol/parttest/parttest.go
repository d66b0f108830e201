// Package parttest provides a node table for tests of one part of the cluster's state machine.
package parttest

import (
	"math/rand/v2"
	"strings"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/protocol/membership"
	"github.com/skeindb/skein/internal/cluster/protocol/step"
)

// Base is what every part is built on.
type Base struct {
	Env     step.Env
	Out     step.Effects
	Members membership.Parts
	Keys    Keys
}

// Keys is a model.Keyspace: the number of keys in each slot.
type Keys map[int]int

// Keys returns the number of all keys.
func (k Keys) Keys() (n int) {
	for _, count := range k {
		n += count
	}
	return n
}

// KeysInSlot returns the number of keys in a slot.
func (k Keys) KeysInSlot(slot int) int { return k[slot] }

// SlotHidden implements model.Keyspace.
func (Keys) SlotHidden(int) bool { return false }

// New returns a table with one connected primary for each letter of names. The first is self.
// n may be empty unless the test uses failure detection.
func New(names string, n membership.Neighbours) *Base {
	b := &Base{Keys: Keys{}}
	b.Env = step.Env{Cfg: model.DefaultSettings(), Rand: rand.NewPCG(1, uint64(names[0])), Now: model.Times{Mono: 1e6, Wall: 1e12}}
	b.Env.Cfg.Keys = b.Keys
	b.Out = step.NewEffects(&b.Env)
	n.Host = host{b: b}
	b.Members.Init(&b.Env, &b.Out, n)
	b.Members.Table.Add(ID(rune(names[0])), model.FlagPrimary|model.FlagMyself)
	for _, name := range names[1:] {
		b.Members.Table.Add(ID(name), model.FlagPrimary).Addr = model.Addr{IP: "127.0.0.1", Port: 7000, BusPort: 17000}
	}
	b.Members.Detector.TickLinks()
	for _, peer := range b.Members.Table.All[1:] {
		peer.Out.Up, peer.Out.Ponged = true, true
	}
	b.Take()
	return b
}

// ID returns the ID of the named node.
func ID(name rune) model.NodeID {
	return model.NodeID([]byte(strings.Repeat(string(name), model.IDLen)))
}

// Node returns the named node.
func (b *Base) Node(name rune) *membership.Node {
	id := ID(name)
	return b.Members.Table.Get(&id)
}

// Replicate makes one node a replica of another.
func (b *Base) Replicate(replica, primary rune) {
	r, p := b.Node(replica), b.Node(primary)
	r.Flags, r.Shard = r.Flags&^model.FlagPrimary|model.FlagReplica, p.Shard
	b.Members.Table.SetPrimary(r, p)
}

// Take returns the effects since the last call.
func (b *Base) Take() step.Effects {
	out := b.Out
	b.Out = step.NewEffects(&b.Env)
	return out
}

// Slots returns a set of the slots from first to last.
func Slots(first, last int) *model.SlotSet {
	s := new(model.SlotSet)
	s.SetRange(first, last+1, true)
	return s
}

// host stands in for the machine. A call of any other method panics.
type host struct {
	membership.Host
	b *Base
}

func (h host) FillHeader(msg *model.Message, t model.Type) {
	msg.Type, msg.Sender = t, h.b.Members.Table.Self().ID
}
