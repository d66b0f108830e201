package stream

import (
	"math"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
)

// Commands that remove or release entries with regard to the consumer groups. Where they can, they
// reach replicas as XACK, XDEL and XTRIM, which every version understands.

const refModes = "[condition: KEEPREF | DELREF | ACKED]"

func deleteSpecs() []*command.Spec {
	const (
		ids      = "IDS {ids: numids:integer id...}"
		perGroup = "O(G) for each ID, G being the number of consumer groups."
		flags    = command.Write | command.Fast
	)
	return []*command.Spec{
		{Name: "xdelex", Group: streamGroup, Since: "8.2.0", Arity: -5, Complexity: perGroup,
			Summary: "Removes entries from a stream, and optionally from the pending lists of its consumer groups.", Syntax: "key " + refModes + " " + ids,
			Flags: flags, Keys: command.OneKey(command.RW | command.Delete), Run: xdelex},
		{Name: "xackdel", Group: streamGroup, Since: "8.2.0", Arity: -6, Complexity: perGroup,
			Summary: "Acknowledges entries for a consumer group and removes them from the stream.", Syntax: "key group " + refModes + " " + ids,
			Flags: flags, Keys: command.OneKey(command.RW | command.Update | command.Delete), Run: xackdel},
		{Name: "xnack", Group: streamGroup, Since: "8.8.0", Arity: -7, Complexity: "O(log N) for each ID, N being the entries pending.",
			Summary: "Releases pending entries, so that any consumer can claim them at once.",
			Syntax:  "key group <mode: SILENT | FAIL | FATAL> " + ids + " [RETRYCOUNT count] [FORCE]",
			Flags:   flags, Keys: command.OneKey(command.RW | command.Update), Run: xnack},
	}
}

// refMode says what the removal of an entry does about the groups.
type refMode uint8

const (
	refUnset  refMode = iota // like refKeep
	refKeep                  // its pending entries stay
	refDelete                // its pending entries are removed
	refAcked                 // it stays until all groups have read and acknowledged it
)

// parse consumes the next argument if that is a mode and none has been given yet.
func (m *refMode) parse(a *command.Args) bool {
	switch {
	case *m != refUnset:
	case a.Is("keepref"):
		*m = refKeep
		return true
	case a.Is("delref"):
		*m = refDelete
		return true
	case a.Is("acked"):
		*m = refAcked
		return true
	}
	return false
}

func hasEntry(s ds.Stream, id ds.StreamID) bool {
	it := s.Range(id, id, false)
	return it.Next()
}

// stillNeeded reports whether a group has yet to read or to acknowledge an entry.
func stillNeeded(s ds.Stream, id ds.StreamID) bool {
	for i := range s.Groups() {
		g := s.GroupAt(i)
		if g.Last().Less(id) {
			return true
		}
		if _, pending := g.FindPending(id); pending {
			return true
		}
	}
	return false
}

// ack removes a pending entry of the stream in argument 1, and reports whether there was one.
func ack(c *command.Ctx, g ds.StreamGroup, id ds.StreamID) bool {
	if !g.Ack(id) {
		return false
	}
	var text [41]byte
	c.Propagate([]byte("XACK"), c.Argv[1], g.Name(), id.Append(text[:0]))
	c.Dirty++
	return true
}

// ackAll is ack for every group.
func ackAll(c *command.Ctx, s ds.Stream, id ds.StreamID) {
	for i := range s.Groups() {
		ack(c, s.GroupAt(i), id)
	}
}

// parseDeletion reads the arguments of XDELEX and XACKDEL from position from on.
func parseDeletion(c *command.Ctx, from int) (mode refMode, ids [][]byte, ok bool) {
	const errCount = "ERR Number of IDs must be a positive integer"
	a := c.ArgsFrom(from)
	for a.More() {
		switch {
		case mode.parse(a):
		case a.Left() > 1 && a.Is("ids"):
			if n := a.IntOr(errCount); n < 1 {
				a.Fail(errCount)
			} else if n > int64(a.Left()) {
				a.Fail("ERR The `numids` parameter must match the number of arguments")
			} else {
				ids = c.Argv[a.Pos():][:n]
				a.Skip(int(n))
			}
		default:
			a.Syntax()
		}
	}
	if ids == nil {
		a.Fail("ERR IDS option is required")
	}
	return mode, ids, a.Done()
}

// What XDELEX and XACKDEL reply for an ID.
const (
	entryMissing = -1
	entryDeleted = 1
	entryKept    = 2
)

func replyAllMissing(c *command.Ctx, n int) {
	c.Array(n)
	for range n {
		c.Int(entryMissing)
	}
}

// deleteEntry removes an entry of the stream in argument 1 if the mode allows it.
func deleteEntry(c *command.Ctx, s ds.Stream, id ds.StreamID, mode refMode) int64 {
	switch {
	case mode == refAcked && stillNeeded(s, id):
		return entryKept
	case mode == refDelete:
		ackAll(c, s, id)
	}
	if !s.Delete(id) {
		return entryMissing
	}
	var text [41]byte
	c.Propagate([]byte("XDEL"), c.Argv[1], id.Append(text[:0]))
	c.Dirty++
	return entryDeleted
}

// endDeletion reports what XDELEX or XACKDEL has changed in a stream that had length entries.
func endDeletion(c *command.Ctx, o *store.Obj, length int) {
	if streamAt(o).Len() < length {
		c.Notify(1, "xdel")
	} else if c.Dirty > 0 {
		c.ChangedUnwatched(1, "")
		c.Dirty-- // each acknowledgement has been counted
	}
	releasedMayBeGone(o)
}

func xdelex(c *command.Ctx) {
	o := c.Obj(0)
	if !writeStream(c, 1, o) {
		return
	}
	mode, ids, ok := parseDeletion(c, 2)
	if ok && !o.Exists() {
		replyAllMissing(c, len(ids))
		return
	}
	if !ok || !strictIDs(c, ids) {
		return
	}
	s := streamAt(o)
	length := s.Len()
	c.Array(len(ids))
	for _, arg := range ids {
		id, _ := parseID(arg, 0)
		c.Int(deleteEntry(c, s, id, mode))
	}
	endDeletion(c, o, length)
}

func xackdel(c *command.Ctx) {
	o := c.Obj(0)
	if c.FindReadWrite(1, o); !c.Typed(o, TypeID) {
		return
	}
	mode, ids, ok := parseDeletion(c, 3)
	if !ok {
		return
	}
	var g ds.StreamGroup
	if ok = o.Exists(); ok {
		g, ok = streamAt(o).Group(c.Argv[2])
	}
	if !ok {
		replyAllMissing(c, len(ids))
		return
	}
	if !strictIDs(c, ids) {
		return
	}
	s := streamAt(o)
	length := s.Len()
	c.Array(len(ids))
	for _, arg := range ids {
		if id, _ := parseID(arg, 0); ack(c, g, id) {
			c.Int(max(deleteEntry(c, s, id, mode), entryDeleted)) // an entry that was gone counts as deleted
		} else {
			c.Int(entryMissing)
		}
	}
	endDeletion(c, o, length)
}

// trimByMode is the trimming of XADD and XTRIM when a mode is given. It writes its own effects.
func trimByMode(c *command.Ctx, o *store.Obj, t *trimArgs) (removed int) {
	s := streamAt(o)
	gaps := false // an entry stays before one that is removed
	switch kept := false; t.mode {
	case refDelete:
		removed = s.TrimWhere(t.StreamTrim, func(id ds.StreamID) bool {
			ackAll(c, s, id)
			return true
		})
		releasedMayBeGone(o)
	case refAcked:
		removed = s.TrimWhere(t.StreamTrim, func(id ds.StreamID) bool {
			if stillNeeded(s, id) {
				kept = true
				return false
			}
			gaps = kept
			return true
		})
	default:
		removed = s.Trim(t.StreamTrim)
	}
	var text [20]byte
	if length := appendUint(text[:0], uint64(s.Len())); gaps { // XDEL would change the greatest deleted ID
		c.Propagate([]byte("XTRIM"), c.Argv[1], []byte("MAXLEN"), length, []byte("ACKED"))
	} else if removed > 0 {
		c.Propagate([]byte("XTRIM"), c.Argv[1], []byte("MAXLEN"), length)
	}
	return removed
}

// nackArgs are the arguments of XNACK.
type nackArgs struct {
	ids                  [][]byte
	silent, fatal, force bool
	retries              int64 // -1: as the mode says
}

func parseNack(c *command.Ctx) (x nackArgs, ok bool) {
	const errCount = "ERR numids must be a positive integer"
	x.retries = -1
	a := c.ArgsFrom(3)
	switch {
	case a.Is("silent"):
		x.silent = true
	case a.Is("fatal"):
		x.fatal = true
	case !a.Is("fail"):
		a.Fail("ERR mode must be SILENT, FAIL, or FATAL")
	}
	for a.More() {
		switch {
		case a.Is("force"):
			x.force = true
		case a.Left() > 1 && a.Is("retrycount"):
			if x.retries = a.Int(); x.retries < 0 {
				a.Fail("ERR Invalid RETRYCOUNT value, must be >= 0")
			}
		case a.Left() > 1 && a.Is("ids"):
			if n := a.IntOr(errCount); n < 1 {
				a.Fail(errCount)
			} else if n > int64(a.Left()) {
				a.Fail("ERR number of IDs doesn't match numids")
			} else {
				x.ids = c.Argv[a.Pos():][:n]
				a.Skip(int(n))
			}
		default:
			a.Fail("ERR Unrecognized XNACK option '" + string(c.Argv[a.Pos()]) + "'")
		}
	}
	if x.ids == nil {
		a.Fail("ERR syntax error, expected IDS keyword")
	}
	return x, a.Done() && strictIDs(c, x.ids)
}

func xnack(c *command.Ctx) {
	o := c.Obj(0)
	c.FindWrite(1, o)
	g, ok := groupToClaim(c, o)
	if !ok {
		return
	}
	x, ok := parseNack(c)
	if !ok {
		return
	}
	n := int64(0)
	for _, arg := range x.ids {
		id, _ := parseID(arg, 0)
		p, pending := g.FindPending(id)
		switch {
		case pending:
			p.Release()
		case x.force && hasEntry(streamAt(o), id):
			p = g.AddReleased(id, 0)
		default:
			continue
		}
		switch {
		case x.retries >= 0:
			p.SetDeliveries(uint64(x.retries))
		case x.fatal:
			p.SetDeliveries(math.MaxInt64)
		case x.silent:
			p.SetDeliveries(max(p.Deliveries(), 1) - 1)
		}
		n++
	}
	if n > 0 {
		o.SetLayout(treeReleased)
		c.ChangedUnwatched(1, command.EventReleased)
	}
	c.Int(n)
}
