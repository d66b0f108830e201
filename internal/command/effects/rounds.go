package effects

import (
	"github.com/skeindb/skein/internal/command"
)

// The commands of a round (package rounds) run on several cores. Each core has a recorder that is always in a unit, and tells nobody.
// The session whose round it is then announces their changes in the order of the stream.

// Audience is the features that must be told about changed keys, except search indexes. The zero value is nobody.
type Audience uint32

// Audience returns the present one. The caller holds the locks of the keys that it is about to change.
func (h *Hub) Audience() Audience { return Audience(h.interest.Load() &^ interestIndex) }

// Silent returns the part of a that only learns that a key may have changed: WATCH and client-side caches.
func (a Audience) Silent() Audience { return a & (interestWatch | interestTracking) }

// Announce tells an audience about the changes that a command has made on another core. The caller holds their locks,
// and has published the counts.
func (r *Recorder) Announce(to Audience, spec *command.Spec, changes []command.Change) {
	r.ctx.Spec = spec // for the class of the events
	r.hub.carry(uint32(to), r, changes)
}

// KeptChanges has copies of changes, whose names may be in memory that the next command reuses. The zero value is empty.
type KeptChanges struct {
	changes []command.Change
	names   []byte
}

// Keep returns a copy of some changes, which is valid until Reset.
func (k *KeptChanges) Keep(changes []command.Change) []command.Change {
	from := len(k.changes)
	for _, ch := range changes {
		start := len(k.names)
		k.names = append(k.names, ch.Key...)
		ch.Key = k.names[start:len(k.names):len(k.names)]
		if ch.Fields != nil {
			ch.Fields = new(command.CopyArgs(*ch.Fields))
		}
		k.changes = append(k.changes, ch)
	}
	return k.changes[from:]
}

// Reset makes the memory of all copies available again.
func (k *KeptChanges) Reset() { k.changes, k.names = k.changes[:0], k.names[:0] }

// LogSeparately is LogEarlierWrites for commands of one database that are no transaction.
func (r *Recorder) LogSeparately() {
	if u := r.unit; u.commands > 0 {
		r.appendLog(u.firstDB, u.lastDB, u.effects, false)
		u.effects, u.commands = u.effects[:0], 0
	}
}

// LeaveUnit ends a unit that has nothing left to pass on, and releases its buffers if they are too big.
func (r *Recorder) LeaveUnit() {
	r.inUnit = false
	r.KeptBytes()
}

// TakeOver moves to p what the commands of another core have done.
func (p *Pending) TakeOver(from *Pending) {
	p.flags |= from.flags
	p.changed = p.changed || from.changed
	if from.logged {
		p.noteLogged(max(p.offset, from.offset))
	}
	*from = Pending{}
}
