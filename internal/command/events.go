package command

import (
	"github.com/skeindb/skein/internal/data/store"
)

// What is recorded for keyspace events only if somebody wants it.
const (
	HearNew       = 1 << iota // a key was created
	HearMiss                  // a missing key was read
	HearOverwrite             // a value was replaced as a whole
	HearFields                // which fields of a hash an event is about
)

// SetEvents sets which of those are recorded.
func (e *Env) SetEvents(hear uint32) { e.events.Store(hear) }

// Events that are no change of their own, and matter only to subscribers.
const (
	EventMiss        = "keymiss"
	EventOverwritten = "overwritten"
	EventTypeChanged = "type_changed"
)

// EventReleased is the change that XNACK makes. It wakes blocked clients, and is not published.
const EventReleased = "xnack"

// OnlyEvent reports whether ch is one of those.
func (ch *Change) OnlyEvent() bool {
	return ch.Event == EventMiss || ch.Event == EventOverwritten || ch.Event == EventTypeChanged
}

// Published reports whether subscribers get an event for ch.
func (ch *Change) Published() bool { return ch.Event != "" && ch.Event != EventReleased }

// NoType is the type of a key that did not exist, for Overwrote.
const NoType = store.TypeID(store.MaxTypes)

// Overwriting records that the value of the key in argument i, which o is on, is about to be
// replaced by one of type t.
func (c *Ctx) Overwriting(i int, o *store.Obj, t store.TypeID) {
	if c.Env.events.Load()&HearOverwrite != 0 {
		c.overwriting(i, o, t)
	}
}

func (c *Ctx) overwriting(i int, o *store.Obj, t store.TypeID) {
	c.Overwrote(c.DB, c.Argv[i], o.Type(), t)
}

// Overwrote records that a key's value of type old was replaced by one of type t. It does nothing
// if old is NoType. key must stay valid until the run ends.
func (c *Ctx) Overwrote(db *store.DB, key []byte, old, t store.TypeID) {
	if old == NoType || c.Env.events.Load()&HearOverwrite == 0 {
		return
	}
	ch := Change{DB: db.Index(), Slot: db.SlotOf(key), Key: key, Event: EventOverwritten}
	c.Changes = append(c.Changes, ch)
	if old != t {
		ch.Event = EventTypeChanged
		c.Changes = append(c.Changes, ch)
	}
}

// HearsFields reports whether NameFields has an effect, so that a handler need not collect fields otherwise.
func (c *Ctx) HearsFields() bool { return c.Env.events.Load()&HearFields != 0 }

// NameFields adds hash fields to the event that was recorded last: args[0], args[step] and so on.
// They must stay valid until the run ends.
func (c *Ctx) NameFields(args [][]byte, step int) {
	if c.HearsFields() {
		c.nameFields(args, step)
	}
}

func (c *Ctx) nameFields(args [][]byte, step int) {
	ch := &c.Changes[len(c.Changes)-1]
	if ch.Fields == nil {
		ch.Fields = new([][]byte)
	}
	for i := 0; i < len(args); i += step {
		*ch.Fields = append(*ch.Fields, args[i])
	}
}
