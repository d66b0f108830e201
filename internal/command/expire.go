package command

import (
	"bytes"
	"math"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/data/store"
)

// ExpireMode says how a lookup treats an expired key.
type ExpireMode uint8

const (
	ExpireDelete ExpireMode = iota // a primary: delete it and propagate the deletion
	ExpireHide                     // a replica: treat it as absent, leave it
	ExpireIgnore                   // commands from the primary, loading: treat it as present
)

// TTLCount counts the expiry times that commands have given to keys and fields.
type TTLCount struct {
	N        uint32
	LastSlot uint16
}

// CountTTL records that the key in argument i, or one of its fields, has got an expiry time. While expiry
// is behind, the client pays for that (package upkeep).
func (c *Ctx) CountTTL(i int) { c.TTLs = TTLCount{c.TTLs.N + 1, c.key(i).Slot} }

// ExpireObj deletes an expired key, writes that to the log and records the event.
func (c *Ctx) ExpireObj(o *store.Obj) {
	key := append([]byte(nil), o.Key()...)
	slot, db, lazy := o.Slot(), o.DB(), c.Limits().LazyExpire
	c.Env.Removing(o)
	db.DeleteIn(o, lazy)
	c.ExpiredKeys++
	c.Changes = append(c.Changes, Change{DB: db.Index(), Slot: slot, Key: key, Event: "expired"})
	name := "DEL"
	if lazy {
		name = "UNLINK"
	}
	if c.LogOn {
		// This comes before the command's own effect: the command still counts as not
		// propagated, so it is appended after this.
		c.Effects = resp.AppendCommand(c.Effects, []byte(name), key)
		c.NEffects++
	}
}

// LeavesToCycle reports whether a command that only reads should pass over an expired key, because deleting it would wait for the disk.
func (c *Ctx) LeavesToCycle(o *store.Obj) bool {
	return o.ExpiryReadsDisk(c.Now) && c.Spec != nil && c.Spec.Flags&(Write|MayReplicate) == 0
}

// Removing calls BeforeRemoval, if that is set.
func (e *Env) Removing(o *store.Obj) {
	if e.BeforeRemoval != nil {
		e.BeforeRemoval(o)
	}
}

// reapBatch is the most expired fields that are deleted from one hash at a time.
const reapBatch = 256

// ReapFields deletes expired fields of a hash, or members of a set, if this command may do so: all that are in
// named, and some others unless DEBUG SET-ACTIVE-EXPIRE 0 has asked to leave them. It
// writes that to the log and records the event. A hash that becomes empty is deleted, and o
// is then on no key. It does nothing unless o is a hash with expiring fields, or a set with expiring members.
//
// A command that writes must name its fields. Readers of the log keep a field until they
// are told that it is gone, and would otherwise change one that no longer exists here.
func (c *Ctx) ReapFields(o *store.Obj, named [][]byte) {
	most := reapBatch
	if !c.Limits().ActiveExpire {
		most = 0
	}
	c.reapFields(o, most, named)
}

// ReapAnyFields is ReapFields for a command that was asked for any field, and so for all.
func (c *Ctx) ReapAnyFields(o *store.Obj) { c.reapFields(o, reapBatch, nil) }

// ReapAllFields is ReapFields for a write that depends on all elements. If it returns false, it has replied with an error.
func (c *Ctx) ReapAllFields(o *store.Obj) bool {
	c.reapFields(o, math.MaxInt32, nil)
	if !o.Exists() || c.Expire != ExpireDelete {
		return true
	}
	if at := o.FieldTime(); at != 0 && at <= c.Now { // there was no room to expand the value
		c.Error(ErrNoRoom)
		return false
	}
	return true
}

func (c *Ctx) reapFields(o *store.Obj, most int, named [][]byte) {
	if !o.Exists() || !o.FieldsExpire() || c.Expire != ExpireDelete || most+len(named) == 0 {
		return
	}
	if c.Env.Valkey && c.Spec != nil && c.Spec.Flags&Write == 0 {
		return // Valkey's reads only pass over them
	}
	if at := o.FieldTime(); at == 0 || at > c.Now {
		return
	}
	slot, db, compressed, onDisk := o.Slot(), o.DB(), o.IsCompressed(), o.OnDisk()
	if compressed && db.Store().Heap.Exhausted() {
		return // no room to expand it: reads pass over its expired fields, and a write has expanded it already
	}
	key := append([]byte(nil), o.Key()...)
	db.Write(o)
	layout := o.Impl().(store.ExpiringLayout)
	del, event := layout.ReapNames()
	var reaped [][]byte
	c.Env.Removing(o)
	n, empty := layout.Reap(o, c.Now, most, named, func(field []byte) {
		if c.HearsFields() {
			reaped = append(reaped, bytes.Clone(field))
		}
		if c.LogOn {
			c.Effects = resp.AppendCommand(c.Effects, []byte(del), key, field)
			c.NEffects++
		}
	})
	switch {
	case empty:
	case onDisk:
		o.Overflow()
	case compressed:
		o.CompressAgain()
	}
	if n == 0 {
		return
	}
	c.ExpiredFields += int64(n)
	c.Changes = append(c.Changes, Change{DB: db.Index(), Slot: slot, Key: key, Event: event})
	c.NameFields(reaped, 1)
	if empty {
		db.Delete(o)
		c.Changes = append(c.Changes, Change{DB: db.Index(), Slot: slot, Key: key, Event: "del"})
	}
}

// ExpireDue deletes the key that o is on if it has expired, or else its expired fields.
func (c *Ctx) ExpireDue(o *store.Obj) {
	if o.Expired(c.Now) {
		c.ExpireObj(o)
	} else {
		c.ReapFields(o, nil)
	}
}

// AlreadyExpired reports whether a key that gets the expiry at should be deleted at once.
// Replicas, and commands from a primary, keep it, because the primary also sends the
// deletion. So does the source of an import.
func (c *Ctx) AlreadyExpired(at int64) bool {
	return at <= c.Now && c.Expire == ExpireDelete && !c.Limits().Importing
}

// DeleteExpired deletes the key in argument i, which o is on, instead of giving it an
// expiry in the past.
func (c *Ctx) DeleteExpired(i int, o *store.Obj) {
	lazy := c.Limits().LazyExpire
	o.DB().DeleteIn(o, lazy)
	if c.Env.Valkey {
		c.ExpiredKeys++
	}
	c.Changed(i, c.Env.Say("del", "expired"))
	if lazy {
		c.Propagate([]byte("UNLINK"), c.Argv[i])
	} else {
		c.Propagate([]byte("DEL"), c.Argv[i])
	}
}

// Errors of the commands that set an expiry.
const (
	ErrExpireNX   = "ERR NX and XX, GT or LT options at the same time are not compatible"
	ErrExpireGTLT = "ERR GT and LT options at the same time are not compatible"
)

// DelName returns the command that propagates a deletion which is a side effect of another
// command.
func (c *Ctx) DelName() []byte {
	if c.Limits().LazyServerDel {
		return []byte("UNLINK")
	}
	return []byte("DEL")
}
