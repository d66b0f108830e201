package proxy

import (
	"bytes"
	"slices"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/cluster/proxy/link"
	"github.com/skeindb/skein/internal/command"
)

// step is what a command does to a transaction.
type step uint8

const (
	queues step = iota
	begins
	commits
	watches
	bypasses // it runs at once
)

// transaction is what a client has queued and watches. The owner sees the queue only at EXEC.
type transaction struct {
	open    bool
	spoiled bool // a command was refused while queueing
	queue   []request
	bytes   int64

	watcher   *link.Link // private; nil without WATCH
	watched   int        // the slot
	watchedAt time.Time
	changed   bool // the watches were lost, so EXEC fails as if a key had changed
}

// EachQueued implements engine.Transaction.
func (t *transaction) EachQueued(visit func(spec *command.Spec, argv [][]byte)) {
	for _, r := range t.queue {
		visit(r.Spec, r.Argv)
	}
}

const errSplitMulti = errCrossSlot + ". If the transaction is only a batch, set proxy-split-multi"

func (c *Client) multi(request) reply {
	if c.tx.open {
		return errorReply("ERR MULTI calls can not be nested")
	}
	c.tx.open = true
	c.s.ShowQueue(0, 0)
	return okReply()
}

func (c *Client) discard(request) reply {
	if !c.tx.open {
		return errorReply("ERR DISCARD without MULTI")
	}
	c.endTransaction()
	return okReply()
}

func (c *Client) unwatch(request) reply {
	c.endTransaction()
	return okReply()
}

// endTransaction drops the queue and the watches.
func (c *Client) endTransaction() {
	if l := c.tx.watcher; l != nil {
		c.p.links.Go(func() {
			unwatch := link.NewCall(c.p.links.Request("unwatch"), noSlot)
			l.Do("", unwatch)
			if !unwatch.Succeeded() {
				l.Close()
			}
			c.p.links.Release(l)
		})
	}
	c.tx = transaction{}
	c.s.ShowQueue(-1, 0)
	c.watchedKeys.Store(0)
}

func (c *Client) enqueue(r request) reply {
	if p := &c.p.policies[r.Spec.ID]; r.Spec.Flags&command.NoMulti != 0 || (r.Spec.Flags&command.NoMultiInValkey != 0 && c.p.o.Engine.Env.Valkey) {
		c.tx.spoiled = true
		return errorReply("ERR Command not allowed inside a transaction")
	} else if p.local && !p.stateless && !p.afterExec && r.Spec.Proxy != command.MarksCaching {
		c.tx.spoiled = true
		return errorReply(errNotHere + r.Spec.String() + " inside a transaction")
	}
	const perArgument = 48
	for _, arg := range r.Argv {
		c.tx.bytes += int64(len(arg) + perArgument)
	}
	if c.tx.bytes > c.p.o.Config.ClientQueryBufferLimit.Get() {
		return link.NoReply()
	}
	c.tx.queue = append(c.tx.queue, request{Spec: r.Spec, Argv: cloneArgs(r.Argv)})
	c.s.ShowQueue(len(c.tx.queue), c.tx.bytes)
	return reply("+QUEUED\r\n")
}

func (c *Client) watch(r request) reply {
	t, slot := &c.tx, c.slotOf(r)
	if t.watcher != nil {
		slot = join(slot, t.watched)
	}
	one := link.NewCall(r, max(slot, 0))
	switch {
	case t.open:
		return errorReply("ERR WATCH inside MULTI is not allowed")
	case slot == manySlot && !c.OneShard():
		return errorReply(errCrossSlot)
	case t.watcher == nil:
		one.Private = true
		c.do(one)
		if one.State() == link.Answered {
			t.watcher, t.watched, t.watchedAt = one.Link(), slot, time.Now()
			c.watchedKeys.Store(int32(len(r.Argv) - 1))
		}
		return one.Result()
	}
	c.watchedKeys.Add(int32(len(r.Argv) - 1))
	t.watched = slot
	if !c.onWatcher(one) || one.State() != link.Answered {
		t.changed = true
		return okReply()
	}
	return one.Result()
}

// onWatcher sends a call on the link that has the watches, unless they have lost their meaning.
func (c *Client) onWatcher(one *link.Call) (sent bool) {
	l := c.tx.watcher
	v := c.p.o.View()
	owner := v.Owner(one.Slot)
	if c.tx.changed || owner == nil || l.Key() != (link.Key{Node: owner.ID, Identity: c.identity, Lane: link.PrivateLane}) || c.outdated() || c.givenUp(one) {
		return false
	}
	one.Treat(link.Fenced)
	keepScripts(one)
	c.sign(one, c.marked)
	c.inPlace(owner == v.Myself(), func() { c.await(l.Start("", one)) })
	return true
}

func (c *Client) exec(exec request) reply {
	t := &c.tx
	if !t.open {
		return errorReply("ERR EXEC without MULTI")
	}
	defer c.endTransaction()
	if t.spoiled {
		return errorReply(errExecAbort)
	}
	for _, r := range t.queue {
		if !c.s.Permits(r.Spec, r.Argv) {
			return errorReply(command.ErrDiscarded + "NOPERM The user may no longer run the queued command " + r.Spec.String())
		}
	}
	slot, selects := c.slotOfConditions(exec), false
	conditional := len(exec.Argv) > 1
	if t.watcher != nil {
		slot = join(slot, t.watched)
	}
	pin := c.pin
	for _, r := range t.queue {
		slot = join(slot, c.needs(pin, r))
		if c.p.policies[r.Spec.ID].selects {
			db, ok := command.ParseInt(r.Argv[1])
			if selects = true; ok && db >= 0 && db < int64(c.p.o.Engine.Store.MaxDBs()) {
				pin = c.p.pinOf(int(db))
			}
		}
	}
	c.inlineScripts(t.queue, slot)
	if slot != manySlot || c.OneShard() {
		if whole := c.execWhole(exec, slot, selects); !crossed(whole) {
			return c.p.asStandalone(c, t.queue, whole.Result())
		}
	}
	switch split := c.p.o.Config.ProxySplitMulti.Get(); {
	case conditional, selects, c.pin != noSlot, slices.ContainsFunc(t.queue, c.indivisible):
		return errorReply(errCrossSlot)
	case t.watcher != nil && split == config.SplitWatched:
		return c.execWatchedFirst(exec)
	case t.watcher != nil:
		return errorReply(errCrossSlot)
	case split == config.SplitNever:
		return errorReply(errSplitMulti)
	}
	if failure := c.probeDoubtful(t.queue); failure != nil {
		return failure
	}
	return c.inParts(c.newTransaction(manySlot, t.queue...), func() reply { return c.execSplit(t.queue) })
}

// slotOfConditions returns the slot of the keys in the conditions of EXEC.
func (c *Client) slotOfConditions(exec request) int {
	slot := c.slotOf(exec)
	if slot != noSlot && c.pin != noSlot {
		return c.pin
	}
	return slot
}

// indivisible reports whether a command has keys in several slots and cannot be split.
func (c *Client) indivisible(r request) bool {
	return c.slotOf(r) == manySlot && c.p.policies[r.Spec.ID].split == nil
}

// execWatchedFirst runs the commands on the watched slot as one transaction. Only if that succeeds do
// the others follow, in pieces.
func (c *Client) execWatchedFirst(exec request) reply {
	t := &c.tx
	if t.watched < 0 {
		return errorReply(errCrossSlot)
	}
	var first, rest []request
	var places []int // of first in the queue
	for i, r := range t.queue {
		slot := c.needs(c.pin, r)
		touches := c.p.policies[r.Spec.ID].wide
		r.Spec.EachKey(r.Argv, func(arg int, _ command.KeyFlags) { touches = touches || int(hashslot.Slot(r.Argv[arg])) == t.watched })
		switch {
		case slot == t.watched:
			first, places = append(first, r), append(places, i)
		case touches: // it would use the watched slot without the protection of WATCH
			return errorReply(errCrossSlot)
		default:
			rest = append(rest, r)
		}
	}
	if failure := c.probeDoubtful(rest); failure != nil {
		return failure
	}
	t.queue = first
	guarded := c.execWhole(exec, t.watched, false)
	if !guarded.Succeeded() || bytes.Equal(guarded.Result(), c.nullArray()) {
		return guarded.Result()
	}
	others := c.inParts(nil, func() reply { return c.execSplit(rest) })
	if len(first) == 0 {
		return others
	}
	if others.Failed() {
		return link.NoReply() // it has run in part
	}
	results := others.Elems()
	for i, e := range guarded.Result().Elems() {
		results = slices.Insert(results, places[i], e)
	}
	return arrayReply(results...)
}

// needs returns the slot that a queued command needs.
func (c *Client) needs(pin int, r request) int {
	slot := c.slotIn(pin, r)
	if slot == noSlot && c.p.policies[r.Spec.ID].wide {
		return manySlot
	}
	return slot
}

func (c *Client) newTransaction(slot int, queue ...request) *link.Call {
	return &link.Call{Request: c.p.links.Request("exec"), Before: append([]request{c.p.links.Request("multi")}, queue...), Slot: slot}
}

// execWhole runs the transaction on one node, and returns the settled call.
func (c *Client) execWhole(exec request, slot int, selects bool) *link.Call {
	t := &c.tx
	if slot < 0 {
		slot = c.home()
	}
	whole := c.newTransaction(slot, t.queue...)
	whole.Argv = append(whole.Argv[:1:1], exec.Argv[1:]...)
	whole.Private = selects || t.watcher != nil
	if t.watcher == nil && slices.ContainsFunc(t.queue, byHash) {
		whole.Treat(link.NeedsScripts) // the owner may change while it waits
	}
	if t.watcher != nil && (!c.onWatcher(whole) || !whole.Settled()) {
		if whole.Sendable() && !c.givenUp(whole) { // without its watches, it must not be sent again
			whole.Fail(c.nullArray())
		}
	}
	c.do(whole)
	if whole.State() == link.Answered {
		c.repeatOnOtherNodes(whole)
	}
	if whole.State() != link.Answered || !whole.Private {
		return whole
	}
	if selects || !whole.Succeeded() {
		whole.Link().Close()
		for i, e := range whole.Result().Elems() {
			if i < len(t.queue) && c.p.policies[t.queue[i].Spec.ID].selects && !e.Failed() {
				db, _ := command.ParseInt(t.queue[i].Argv[1])
				if db >= int64(c.p.o.Engine.Store.MaxDBs()) {
					c.s.CloseAfterReply()
					break
				}
				c.p.o.Engine.Store.Reach(int(db))
				c.s.Client.SelectDB(int(db))
			}
		}
	}
	c.p.links.Release(whole.Link())
	t.watcher = nil
	return whole
}

// execSplit runs a transaction in pieces. Neighbouring commands that have one slot each make one transaction
// for each slot. Any other command runs by itself, after all earlier ones.
func (c *Client) execSplit(queue []request) reply {
	var results []reply
	for len(results) < len(queue) {
		var parts []*link.Call
		var order []place
		partOf := map[int]int{}
		for _, r := range queue[len(results):] {
			slot := c.needs(c.pin, r)
			if slot < 0 || (len(parts) > 0 && r.Spec.Flags&command.MayReplicate != 0) {
				break
			}
			n, ok := partOf[slot]
			if !ok {
				n, partOf[slot] = len(parts), len(parts)
				parts = append(parts, c.newTransaction(slot))
			}
			order = append(order, place{n, len(parts[n].Before) - 1})
			parts[n].Queue(r)
			if byHash(r) {
				parts[n].Treat(link.NeedsScripts)
			}
		}
		var piece reply
		if len(parts) == 0 {
			if one := c.execute(queue[len(results)]); !one.Missing() {
				piece = arrayReply(one)
			}
		} else if failure, ok := c.settleAll(parts); ok {
			piece = mergeValues(parts, order)
		} else if len(results) == 0 {
			return failure
		}
		if piece == nil || c.s.Closing() {
			return link.NoReply()
		}
		results = append(results, piece.Elems()...)
	}
	return arrayReply(results...)
}

// execWithClientCommands is EXEC. Queued commands that concern only the connection, such as CLIENT REPLY, run on
// this node after the others, and their replies are put in their places.
func execWithClientCommands(c *Client, exec request) reply {
	queue := c.tx.queue
	staysHere := func(r request) bool { return c.p.policies[r.Spec.ID].afterExec || r.Spec.Proxy == command.MarksCaching }
	denied := func(r request) bool { return !c.s.Permits(r.Spec, r.Argv) }
	if !slices.ContainsFunc(queue, staysHere) {
		return c.exec(exec)
	}

	others := slices.DeleteFunc(slices.Clone(queue), staysHere)
	if !slices.ContainsFunc(queue, denied) { // otherwise exec refuses the whole
		c.tx.queue = others
	}

	// CLIENT CACHING comes here only if the connection cannot be relayed. Tracking too many of the reads does no harm.
	optsIn := func(r request) bool {
		return r.Spec.Proxy == command.MarksCaching && c.s.Client.Cache.Marks(r.Argv[2]) && c.s.Client.Cache.Remembers(true)
	}
	c.marked = c.marked || slices.ContainsFunc(queue, optsIn)

	got := c.exec(exec)
	results := got.Elems()
	if got.Failed() || got.Null() || len(results) != len(others) {
		return got
	}

	all := make([]reply, len(queue))
	for i, r := range queue {
		if staysHere(r) {
			all[i] = c.s.RunQueued(r.Spec, r.Argv)
		} else {
			all[i], results = results[0], results[1:]
		}
	}
	c.signature = nil
	return arrayReply(all...)
}
