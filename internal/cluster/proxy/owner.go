package proxy

import (
	"bytes"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/acl"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/pubsub"
)

// owner is the engine.Dispatcher at the far end of a link.
type owner struct {
	p        *Proxy
	s        *engine.Session
	user     string
	standing acl.Standing
	forward  *command.Spec
	self     bool // the link comes from this node
	current  bool // see flagCurrent
	ended    atomic.Bool
	fence    *fence // nil for release 0.5.0 and older
	callers

	receipts int64 // the number of the last one
	mark     []byte

	// The present group.
	left    int
	asking  bool
	began   int64 // Batch.Replied at its start
	refusal reply // for its next command; nil until one is declined
	inMulti bool  // the refusal is repeated up to EXEC
}

func (o *owner) OneShard() bool                     { return o.p.oneShard() }
func (o *owner) RefuseSwap() string                 { return o.p.refuseSwap() }
func (o *owner) KeepAlive()                         {}
func (o *owner) OnDatabase(spec *command.Spec) bool { return o.p.policies[spec.ID].onDB }
func (o *owner) Interrupt(string) bool              { return false }

// Dispatch implements engine.Dispatcher.
func (o *owner) Dispatch(b engine.Batch) (i int) {
	for i < b.Len() && !b.Stopped() {
		spec, argv := b.Command(i)
		if o.left == 0 {
			o.asking, o.began, o.refusal = false, b.Replied(), nil
			if o.takeCallers(spec, argv) || o.beginGroup(spec, argv) || o.renew(spec, argv) {
				i++
				continue
			}
		}
		if o.commands == 0 {
			if o.nextCaller(b); b.Stopped() {
				break
			}
		}
		if o.refusal == nil && b.Replied()-o.began > maxGroupReplies && !o.s.InMulti() {
			o.decline(b, i, codeSkipped)
		}
		next := i
		if o.refusal == nil {
			next = o.run(b, i)
		}
		if o.refusal != nil {
			spec, _ = b.Command(next)
			o.s.Answer(spec, o.refusal)
			if o.inMulti = o.inMulti && (spec == nil || o.p.policies[spec.ID].step != commits); !o.inMulti {
				o.refusal = reply(string(engine.Declined) + codeSkipped + "\r\n")
			}
			next++
		}
		o.left, o.commands, i = max(0, o.left-(next-i)), max(0, o.commands-(next-i)), next
	}
	return i
}

// beginGroup reports whether a command is CLUSTER FORWARD GROUP, and runs it.
func (o *owner) beginGroup(spec *command.Spec, argv [][]byte) bool {
	if spec != o.forward || len(argv) != 5 || !command.Word(argv[2], "group") {
		return false
	}
	n, _ := command.ParseInt(argv[3])
	o.left, o.asking = int(max(n, 0)), strings.Contains(string(argv[4]), flagAsking)
	if strings.Contains(string(argv[4]), flagWait) {
		o.s.LogOffset = o.p.o.LogOffset()
	}
	return true
}

// run runs commands from i on, and returns the index of the next. If that is declined, it sets o.refusal.
func (o *owner) run(b engine.Batch, i int) (next int) {
	spec, argv := b.Command(i)
	end := i + 1
	switch {
	case spec == nil:
	case o.ended.Load():
		o.decline(b, i, codeEnded+" the login between the nodes has ended")
		return i
	case !o.admits(spec, argv):
		o.decline(b, i, errNoAuth)
		return i
	case spec == o.forward:
		b.Run(i)
		return end
	case o.asking && o.p.policies[spec.ID].step == watches: // the transaction's other keys may not be here yet
		o.decline(b, i, "TRYAGAIN")
		return i
	case o.treatment&needsScripts != 0 && spec.Proxy == command.ScriptByHash && spec.ArityOK(len(argv)) && spec.Program(argv) == nil:
		o.decline(b, i, "NOSCRIPT")
		return i
	case spec.HasKeys() && spec.Flags&command.NoMandatoryKeys == 0:
		for ; end < b.Len() && (o.left == 0 || end < i+o.left) && (o.commands == 0 || end < i+o.commands) && o.treatment&needsScripts == 0; end++ {
			if _, ok := b.OnlyKey(end); !ok {
				break
			}
		}
	case o.p.o.Engine.View().Replica && !o.p.policies[spec.ID].anyNode:
		o.decline(b, i, "READONLY")
		return i
	case o.p.policies[spec.ID].step == begins && !o.s.Permits(spec, argv): // its commands would run one by one
		o.refusal, o.inMulti = errorReply("NOPERM User "+o.user+" has no permissions to run the 'multi' command"), true
		return i
	}
	next, why := b.Try(i, end, o.asking)
	if why != "" {
		o.decline(b, next, o.withNodeID(why))
	}
	return next
}

func (o *owner) decline(b engine.Batch, i int, why string) {
	spec, _ := b.Command(i)
	o.refusal = reply(string(engine.Declined) + why + "\r\n")
	o.inMulti = o.s.InMulti() || spec != nil && o.p.policies[spec.ID].step == begins
	b.Discard()
}

// withNodeID replaces the address in a redirection, which is meant for clients, with a node ID.
func (o *owner) withNodeID(why string) string {
	f := strings.Fields(why)
	if f[0] != "MOVED" && f[0] != "ASK" {
		return why
	}
	v := o.p.o.View()
	slot, _ := strconv.Atoi(f[1])
	to := v.Owner(slot)
	if f[0] == "ASK" && to == v.Myself() {
		if to = v.MigratingTo(slot); to == nil {
			to = v.DividedWith(slot)
		}
	}
	if to == nil {
		return f[0]
	}
	return f[0] + " " + to.ID.String()
}

// Spec returns the subcommand of CLUSTER. p is nil in standalone mode.
func Spec(p *Proxy) *command.Spec {
	return &command.Spec{Name: "forward", Group: command.Cluster, Since: "8.0.0", Arity: -3,
		Flags: command.NoScript | command.NoMulti | command.Loading | command.Stale | command.AllowBusy | command.SkipMonitor | command.SkipSlowlog |
			command.NoMandatoryKeys | command.Peers | command.Internal | command.OwnRights | command.AllowPaused,
		Keys: []command.KeySpec{{Flags: command.RO, Unknown: true, Keyword: "AWAIT"}},
		FindKeys: func(argv [][]byte, visit func(int, command.KeyFlags)) bool {
			for i := 4; i < len(argv) && command.Word(argv[2], "await"); i++ {
				visit(i, command.RO)
			}
			return true
		},
		Complexity: "O(N) with the arguments.", Summary: "Used between nodes for the clients of the proxy port.",
		Run: func(c *command.Ctx) {
			if p == nil {
				c.Error(command.ErrNoCluster)
			} else if o, ok := engine.SessionOf(c).Dispatcher().(*owner); ok {
				o.serve(c)
			} else {
				p.accept(c)
			}
		}}
}

// accept runs HELLO. A link from another node has its user from the login.
func (p *Proxy) accept(c *command.Ctx) {
	s := engine.SessionOf(c)
	conn, ok := s.Conn().(interface{ Inside() bool })
	self := ok && conn.Inside()
	if !self && !p.o.Peers.Granted(s) || s.IsInternal() || len(c.Argv) < 7 || !command.Word(c.Arg(2), "hello") {
		c.Error("ERR CLUSTER FORWARD is only allowed for other nodes")
		return
	}
	if self {
		account := p.o.ACL.Find(string(c.Arg(3)))
		if account == nil {
			c.Error("NOPERM The user is missing")
			return
		}
		s.LogIn(account)
	}
	db, ok := command.ParseInt(c.Arg(4))
	if !ok || db < 0 || db >= int64(p.o.Engine.Store.MaxDBs()) {
		c.Error(command.ErrDBIndex)
		return
	}
	if sel := p.request("select", string(c.Arg(4))); db != 0 && !s.Permits(sel.spec, sel.argv) {
		c.Error("NOPERM No permissions to access database")
		return
	}
	p.start()
	p.o.Engine.Store.Reach(int(db))
	s.SelectDB(int(db))
	has := func(flag string) bool { return strings.Contains(string(c.Arg(5)), flag) }
	standing := acl.Member
	if has(string(acl.Former)) {
		standing = acl.Former
	} else if has(string(acl.Guest)) {
		standing = acl.Guest
		s.ForgetProof()
	}
	if has(flagFeed) || has(flagRelay) { // it serves one client, which is checked once, like a connection of its own
		if !acl.Admits(s.Account(), standing) {
			c.Error(errNoAuth)
			return
		}
		standing = acl.Former
	}
	if has(flagFeed) {
		s.Subscriber().SetRole(pubsub.Feed)
	}
	o := &owner{p: p, s: s, user: s.User(), standing: standing, forward: c.Spec, self: self, current: has(flagCurrent)}
	options := engine.DispatchOptions{Forwarded: true, Link: has(flagCurrent), NoBlock: has(flagShared), Diverts: has(flagDiverts),
		NoTouch: has(flagNoTouch), RESP3: has(flagRESP3)}
	if len(c.Argv) > 8 && !has(flagFeed) {
		o.fence = &fence{Session: s, p: p, gaveUp: &p.gaveUp}
		options.Fence = o.fence
		if !self {
			o.fence.lease = p.grants.Add(string(c.Arg(8)), s.ID, o.fence, p.now(), p.leaseTerm())
			o.fence.gaveUp = o.fence.lease.GaveUp()
			o.fence.renewable = has(flagRenewable)
		}
		if !has(flagRelay) {
			o.fence.callers = &o.callers
		}
		if has(flagShared) {
			options.Receipts = o
		}
	}
	var d engine.Dispatcher = o
	if has(flagRelay) {
		s.Subscriber().SetRole(pubsub.Proxied)
		s.LogOffset = p.o.LogOffset() // WAIT covers the client's earlier writes
		far := &Client{Session: s, p: p, conn: s.Conn().(Conn), relayed: true, forward: c.Spec}
		if d = far; len(c.Argv) > 7 {
			far.relayedFor = bytes.Clone(c.Arg(7))
		}
	}
	if s.Conn().(Conn).Exempt(); has(flagCurrent) {
		s.Conn().SetClass(engine.ClassLink)
	}
	s.SetName(c.Arg(6))
	s.SetDispatcher(d, options)
	c.Array(4)
	c.Int(s.ID)
	c.BulkString(p.o.RunID)
	c.Int(renewingVersion)
	c.Int(int64(p.now()))
}

// serve runs the other forms. Each tells no more than the user could find out with ordinary commands.
func (o *owner) serve(c *command.Ctx) {
	e := o.p.o.Engine
	is := func(form string, args int) bool { return command.Word(c.Arg(2), form) && len(c.Argv) >= 3+args }
	may := func(args ...string) bool {
		r := o.p.request(args...)
		return o.s.Permits(r.spec, r.argv)
	}
	switch {
	case is("slots", 1) && o.lacksRight(c.Argv[3:]) != "":
		c.Error(o.lacksRight(c.Argv[3:]))
	case is("slots", 0):
		o.slots(c)
	case is("paused", 0) && e.Gates.Load().ForwardingPaused():
		c.Int(1)
	case is("paused", 0):
		c.Int(0)
	case is("count", 0) && !may("dbsize"):
		c.Error("NOPERM User " + o.user + " has no permissions to run the 'dbsize' command")
	case is("count", 0):
		o.count(c)
	case is("await", 2):
		o.await(c)
	case is("track", 2) && (len(c.Argv) == 5 || may("client", "tracking", "on")):
		id, _ := command.ParseInt(c.Arg(3))
		o.p.standIns.track(o.s, max(id, 1), c.Arg(4), c.Argv[5:])
		c.OK()
	case is("find", 1), is("tell", 1):
		id, _ := command.ParseInt(c.Arg(3))
		s := e.Client(id)
		if s == nil || !lists(s, false) {
			c.Null()
			return
		}
		if is("tell", 1) {
			s.Cache().Deliver(true, c.Argv[4:])
		}
		c.BulkString(o.p.o.View().Myself().ID.String())
	case is("unblock", 1):
		id, _ := command.ParseInt(c.Arg(3))
		if s := e.Client(id); s != nil {
			if other, ok := s.Dispatcher().(*owner); ok && other.user == o.user {
				s.Unblock("", false)
			}
		}
		c.OK()
	case is("listeners", 1) && may("publish", string(c.Arg(3)), ""):
		c.Int(int64(e.PubSub.Listeners(pubsub.Message{Channel: c.Arg(3)})))
	case is("patterns", 0) && may("pubsub", "numpat"):
		patterns := e.PubSub.Patterns()
		c.Array(len(patterns))
		for _, pattern := range patterns {
			c.Bulk(digest(pattern))
		}
	default:
		c.Error(command.ErrSyntax)
	}
}

func (o *owner) slots(c *command.Ctx) {
	var served, open model.SlotSet
	if v := o.p.o.View(); v.State == model.StateOK && !o.s.LeaseOver() && !v.Mine.Empty() {
		served = *v.Mine
	}
	v := o.p.o.View()
	if !v.Open.Empty() {
		open = *v.Open
	}
	for slot := range v.DividedNodes {
		open.Add(int(slot))
	}
	c.Array(2)
	c.Bulk(served[:])
	c.Bulk(open[:])
}

// count is DBSIZE without the keys of slots that have moved away, which take a while to delete.
func (o *owner) count(c *command.Ctx) {
	v, keys := o.p.o.View(), 0
	for slot := c.DB.NextOccupied(0); slot < model.SlotCount; slot = c.DB.NextOccupied(slot + 1) {
		if v.Mine.Has(slot) || v.Open.Has(slot) || v.Draining(slot) {
			keys += c.DB.SlotLen(uint16(slot))
		}
	}
	c.Int(int64(keys))
}

func (o *owner) await(c *command.Ctx) {
	spec := c.Env.Table.ByName(string(c.Arg(3)))
	if spec == nil || o.p.policies[spec.ID].pop == nil {
		c.Error(command.ErrSyntax)
		return
	}
	var positions []int
	for _, k := range c.Keys {
		if !o.s.Permits(spec, o.p.policies[spec.ID].pop.single(c.Arg(3), c.Arg(k.Arg), words("left"))) {
			c.Error("NOPERM No permissions to access a key")
			return
		}
		if obj := c.Obj(0); o.s.Owns(k.Slot) && c.DB.Find(k.Slot, k.Hash, c.Arg(k.Arg), obj) {
			c.OK()
			return
		}
		positions = append(positions, k.Arg)
	}
	if c.Retry || !c.Block(awaitMillis, false, positions...) {
		c.Null()
	}
}
