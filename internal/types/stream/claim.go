package stream

import (
	"math"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
)

// XPENDING shows what a group's consumers have not acknowledged. XCLAIM and XAUTOCLAIM give
// such entries to another consumer. Each claimed entry is written to the log as its own
// XCLAIM with all details (propagateClaim).

func streamClaimSpecs() []*command.Spec {
	clock := []string{"nondeterministic_output"}
	return []*command.Spec{
		{Name: "xpending", Group: streamGroup, Since: "5.0.0", Arity: -3,
			Complexity: "O(N), N being the number of entries returned, or of consumers in the short form.",
			Summary:    "Returns the entries that were delivered to a consumer group but not yet acknowledged, as a summary or a list.", Syntax: "key group [filters: [IDLE min-idle-time:integer@6.2.0] start:string end:string count [consumer]]",
			Flags: command.ReadOnly, Keys: command.OneKey(command.RO | command.Access), Tips: clock, Run: xpending},
		{Name: "xclaim", Group: streamGroup, Since: "5.0.0", Arity: -6, Complexity: "O(log N) for each id, N being the entries pending.",
			Summary: "Transfers ownership of the given pending entries to a consumer.",
			Syntax:  "key group consumer min-idle-time id... [IDLE ms] [TIME unix-time-milliseconds] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID lastid]",
			Flags:   command.Write | command.Fast, Keys: command.OneKey(command.RW | command.Update), Tips: clock, Run: xclaim},
		{Name: "xautoclaim", Group: streamGroup, Since: "6.2.0", Arity: -6, Complexity: "O(1) if COUNT is small.",
			Summary: "Finds pending entries that have been idle for a minimum time, and transfers their ownership to a consumer.", Syntax: "key group consumer min-idle-time start:string [COUNT count] [JUSTID]",
			Flags: command.Write | command.Fast, Keys: command.OneKey(command.RW | command.Delete), Tips: clock, Run: xautoclaim},
	}
}

// groupToClaim finds the group in arguments 1 and 2. If ok is false, it has replied.
func groupToClaim(c *command.Ctx, o *store.Obj) (g ds.StreamGroup, ok bool) {
	if !c.Typed(o, TypeID) {
		return g, false
	}
	if o.Exists() {
		if g, ok = streamAt(o).Group(c.Argv[2]); ok {
			return g, true
		}
	}
	c.Mismatch(errNoKeyOrGroup(c.Argv[1], c.Argv[2]))
	return g, false
}

func xpending(c *command.Ctx) {
	n := len(c.Argv)
	if n != 3 && (n < 6 || n > 9) {
		c.Error(command.ErrSyntax)
		return
	}
	first, minIdle := 3, int64(0)
	if n > 3 && command.Word(c.Argv[3], "idle") {
		a := c.ArgsFrom(4)
		minIdle = a.Int()
		if n < 8 {
			a.Syntax()
		}
		if !a.Done() {
			return
		}
		first = 5
	}
	var start, end ds.StreamID
	count := int64(0)
	var user []byte
	if n > 3 {
		a := c.ArgsFrom(first + 2)
		if count = max(a.Int(), 0); a.More() {
			user = a.Next() // what follows is ignored
		}
		if !a.Done() {
			return
		}
		ok := false
		if start, end, ok = interval(c, first, first+1); !ok {
			return
		}
	}
	o := c.Obj(0)
	c.Find(1, o)
	g, ok := groupToClaim(c, o)
	switch {
	case !ok:
	case n == 3:
		pendingSummary(c, g)
	default:
		pendingRange(c, g, start, end, count, minIdle, user)
	}
}

func pendingSummary(c *command.Ctx, g ds.StreamGroup) {
	c.Array(4)
	c.Int(int64(g.Pending()))
	if g.Pending() == 0 {
		c.Null()
		c.Null()
		c.NullArray()
		return
	}
	first, last := g.PendingFrom(ds.StreamID{}), g.LastPending()
	replyStreamID(c, first.Pending().ID)
	replyStreamID(c, last.Pending().ID)
	mark := c.Defer()
	n := 0
	for i := range g.Consumers() {
		if user := g.ConsumerAt(i); user.Pending() > 0 {
			c.Array(2)
			c.Bulk(user.Name())
			c.BulkInt(int64(user.Pending()))
			n++
		}
	}
	c.EndArray(mark, n)
}

func pendingRange(c *command.Ctx, g ds.StreamGroup, start, end ds.StreamID, count, minIdle int64, user []byte) {
	it := g.PendingFrom(start)
	if user != nil {
		one, ok := g.Consumer(user)
		if !ok {
			c.Array(0)
			return
		}
		it = one.PendingFrom(start)
	}
	mark := c.Defer()
	n := int64(0)
	for ; it.Valid() && n < count; it.Next() {
		p := it.Pending()
		if end.Less(p.ID) {
			break
		}
		if !idleFor(c, p, minIdle) {
			continue
		}
		c.Array(4)
		replyStreamID(c, p.ID)
		c.Bulk(ownerName(p))
		if p.Released() {
			c.Int(-1)
		} else {
			c.Int(max(c.Now-p.Delivered(), 0))
		}
		c.Int(int64(p.Deliveries()))
		n++
	}
	c.EndArray(mark, int(n))
}

// ownerName returns the name of the entry's consumer, which is empty if it has none.
func ownerName(p ds.StreamPending) []byte {
	if p.Released() {
		return []byte{}
	}
	return p.Consumer().Name()
}

// idleFor reports whether an entry has been idle for at least ms, or has been released.
func idleFor(c *command.Ctx, p ds.StreamPending, ms int64) bool {
	return ms <= 0 || p.Released() || c.Now-p.Delivered() >= ms
}

// claimArgs are the options of XCLAIM.
type claimArgs struct {
	minIdle       int64
	ids           int // arguments 5 to 5+ids-1
	deliveredMs   int64
	retries       int64 // -1: add one to the present count
	force, justID bool
	last          ds.StreamID
}

func parseClaim(c *command.Ctx) (x claimArgs, ok bool) {
	x.retries = -1
	a := c.ArgsFrom(4)
	x.minIdle = max(a.IntOr("ERR Invalid min-idle-time argument for XCLAIM"), 0)
	for a.More() {
		if _, ok := parseID(c.Argv[a.Pos()], 0); !ok {
			break
		}
		x.ids++
		a.Skip(1)
	}
	x.deliveredMs = c.Now
	for a.More() {
		switch {
		case a.Is("force"):
			x.force = true
		case a.Is("justid"):
			x.justID = true
		case a.Left() > 1 && a.Is("idle"):
			x.deliveredMs = c.Now - a.IntOr("ERR Invalid IDLE option argument for XCLAIM")
		case a.Left() > 1 && a.Is("time"):
			x.deliveredMs = a.IntOr("ERR Invalid TIME option argument for XCLAIM")
		case a.Left() > 1 && a.Is("retrycount"):
			x.retries = a.IntOr("ERR Invalid RETRYCOUNT option argument for XCLAIM")
		case a.Left() > 1 && a.Is("lastid"):
			x.last = strictID(a, 0)
		default:
			a.Fail("ERR Unrecognized XCLAIM option '" + string(c.Argv[a.Pos()]) + "'")
		}
	}
	if x.deliveredMs < 0 || x.deliveredMs > c.Now {
		// Do not refuse a time in the future: it may come from a node or client whose clock
		// is ahead.
		x.deliveredMs = c.Now
	}
	return x, a.Done()
}

func xclaim(c *command.Ctx) {
	o := c.Obj(0)
	c.FindReadWrite(1, o)
	g, ok := groupToClaim(c, o)
	if !ok {
		return
	}
	x, ok := parseClaim(c)
	if !ok {
		return
	}
	s := streamAt(o)
	c.NoPropagate()
	tellLast := g.Last().Less(x.last)
	if tellLast {
		g.SetLast(x.last)
	}
	user := consumerOf(c, 1, g, c.Argv[2], c.Argv[3])
	user.SetSeen(c.Now)
	mark := c.Defer()
	n := 0
	for _, arg := range c.Argv[5 : 5+x.ids] {
		id, _ := parseID(arg, 0)
		p, pending := g.FindPending(id)
		e := s.Range(id, id, false)
		if !e.Next() {
			if pending {
				tellLast = tellLast && p.Released() // that is logged as XACK, which has no LASTID
				dropPending(c, g, p)
			}
			continue
		}
		if !pending {
			if !x.force {
				continue
			}
			p = g.AddPending(id, user, c.Now, 1)
		} else if !idleFor(c, p, x.minIdle) {
			continue
		}
		p.Deliver(user, x.deliveredMs)
		if x.retries >= 0 {
			p.SetDeliveries(uint64(x.retries))
		} else if !x.justID {
			p.Redelivered()
		}
		replyClaimed(c, &e, x.justID)
		user.SetActive(c.Now)
		propagateClaim(c, 1, c.Argv[2], g, p)
		c.Dirty++
		tellLast = false
		n++
	}
	c.EndArray(mark, n)
	releasedMayBeGone(o)
	if tellLast {
		propagateGroupID(c, 1, c.Argv[2], g)
		c.Dirty++
	}
}

// dropPending removes a pending entry whose stream entry no longer exists.
func dropPending(c *command.Ctx, g ds.StreamGroup, p ds.StreamPending) {
	if p.Released() { // XCLAIM would need a consumer's name
		ack(c, g, p.ID)
		return
	}
	propagateClaim(c, 1, c.Argv[2], g, p)
	g.Ack(p.ID)
	c.Dirty++
}

func replyClaimed(c *command.Ctx, e *ds.StreamIter, justID bool) {
	if justID {
		replyStreamID(c, e.ID())
	} else {
		replyEntry(c, e)
	}
}

// autoclaimLooks limits how many pending entries XAUTOCLAIM looks at, for each that it may
// claim.
const autoclaimLooks = 10

func xautoclaim(c *command.Ctx) {
	a := c.ArgsFrom(4)
	minIdle := max(a.IntOr("ERR Invalid min-idle-time argument for XAUTOCLAIM"), 0)
	if !a.Done() {
		return
	}
	start, ok := intervalEnd(c, 5, 0)
	if !ok {
		return
	}
	count, justID := int64(100), false
	a = c.ArgsFrom(6)
	for a.More() {
		switch {
		case a.Left() > 1 && a.Is("count"):
			if count = a.IntOr("ERR COUNT must be > 0"); count < 1 || count > math.MaxInt64/autoclaimLooks {
				a.Fail("ERR COUNT must be > 0")
			}
		case a.Is("justid"):
			justID = true
		default:
			a.Syntax()
		}
	}
	if !a.Done() {
		return
	}
	o := c.Obj(0)
	c.FindReadWrite(1, o)
	g, ok := groupToClaim(c, o)
	if !ok {
		return
	}
	s := streamAt(o)
	c.NoPropagate()
	user := consumerOf(c, 1, g, c.Argv[2], c.Argv[3])
	user.SetSeen(c.Now)
	mark := c.Defer()
	var gone []ds.StreamID
	n, looks := 0, count*autoclaimLooks
	it := g.PendingFrom(start)
	for ; looks > 0 && count > 0 && it.Valid(); looks-- {
		p := it.Pending()
		e := s.Range(p.ID, p.ID, false)
		if !e.Next() {
			gone = append(gone, p.ID)
			dropPending(c, g, p)
			count--
			it = g.PendingFrom(p.ID) // the entry at the iterator was removed
			continue
		}
		it.Next()
		if !idleFor(c, p, minIdle) {
			continue
		}
		p.Deliver(user, c.Now)
		if !justID {
			p.Redelivered()
		}
		replyClaimed(c, &e, justID)
		user.SetActive(c.Now)
		propagateClaim(c, 1, c.Argv[2], g, p)
		c.Dirty++
		count--
		n++
	}
	c.EndArray(mark, n)
	releasedMayBeGone(o)
	var next ds.StreamID
	if it.Valid() {
		next = it.Pending().ID
	}
	old := len(c.Buf)
	c.Array(3)
	replyStreamID(c, next)
	head := append([]byte(nil), c.Buf[old:]...) // it must come before the entries
	copy(c.Buf[int(mark)+len(head):], c.Buf[mark:old])
	copy(c.Buf[mark:], head)
	c.Array(len(gone))
	for _, id := range gone {
		replyStreamID(c, id)
	}
}
