package proxy

import (
	"bytes"
	"net"
	"slices"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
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

	watcher   *link // private; nil without WATCH
	watched   int   // the slot
	watchedAt time.Time
	changed   bool // the watches were lost, so EXEC fails as if a key had changed
}

const errSplitMulti = errCrossSlot + ". If the transaction is only a batch, set proxy-split-multi"

func (c *Client) multi(request) reply {
	if c.tx.open {
		return errorReply("ERR MULTI calls can not be nested")
	}
	c.tx.open = true
	c.ShowQueue(0, 0)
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
		c.p.spawn(func() {
			unwatch := newCall(c.p.request("unwatch"), noSlot)
			if l.do("", unwatch); unwatch.state != answered || unwatch.reply.failed() {
				l.close(net.ErrClosed)
			}
			c.p.release(l)
		})
	}
	c.tx = transaction{}
	c.ShowQueue(-1, 0)
	c.watchedKeys.Store(0)
}

func (c *Client) enqueue(r request) reply {
	if p := &c.p.policies[r.spec.ID]; r.spec.Flags&command.NoMulti != 0 || (r.spec.Flags&command.NoMultiInValkey != 0 && c.p.o.Engine.Env.Valkey) {
		c.tx.spoiled = true
		return errorReply("ERR Command not allowed inside a transaction")
	} else if p.local && !p.stateless && !p.afterExec && r.spec.Proxy != command.MarksCaching {
		c.tx.spoiled = true
		return errorReply(errNotHere + r.spec.String() + " inside a transaction")
	}
	const perArgument = 48
	for _, arg := range r.argv {
		c.tx.bytes += int64(len(arg) + perArgument)
	}
	if c.tx.bytes > c.p.o.Config.ClientQueryBufferLimit.Get() {
		return noReply()
	}
	c.tx.queue = append(c.tx.queue, request{r.spec, cloneArgs(r.argv)})
	c.ShowQueue(len(c.tx.queue), c.tx.bytes)
	return reply("+QUEUED\r\n")
}

func (c *Client) watch(r request) reply {
	t, slot := &c.tx, c.slotOf(r)
	if t.watcher != nil {
		slot = join(slot, t.watched)
	}
	one := newCall(r, max(slot, 0))
	switch {
	case t.open:
		return errorReply("ERR WATCH inside MULTI is not allowed")
	case slot == manySlot && !c.OneShard():
		return errorReply(errCrossSlot)
	case t.watcher == nil:
		one.private = true
		if c.do(one); one.state == answered {
			t.watcher, t.watched, t.watchedAt = one.link, slot, time.Now()
			c.watchedKeys.Store(int32(len(r.argv) - 1))
		}
		return one.result()
	}
	c.watchedKeys.Add(int32(len(r.argv) - 1))
	if t.watched = slot; !c.onWatcher(one) || one.state != answered {
		t.changed = true
		return okReply()
	}
	return one.reply
}

// onWatcher sends a call on the link that has the watches, unless they have lost their meaning.
func (c *Client) onWatcher(one *call) (sent bool) {
	l := c.tx.watcher
	owner := c.p.o.View().Owner(one.slot)
	if c.tx.changed || owner == nil || l.key != (linkKey{owner.ID, c.identity, privateLane}) || c.outdated() || c.givenUp(one) {
		return false
	}
	one.treatment |= fenced
	one.keepScripts()
	c.await(l.start("", c.sign(one, c.marked)).done)
	return true
}

func (c *Client) exec(request) reply {
	t := &c.tx
	if !t.open {
		return errorReply("ERR EXEC without MULTI")
	}
	defer c.endTransaction()
	if t.spoiled {
		return errorReply(errExecAbort)
	}
	for _, r := range t.queue {
		if !c.Permits(r.spec, r.argv) {
			return errorReply("EXECABORT Transaction discarded because of: NOPERM The user may no longer run the queued command " + r.spec.String())
		}
	}
	slot, selects := noSlot, false
	if t.watcher != nil {
		slot = t.watched
	}
	pin := c.pin
	for _, r := range t.queue {
		if slot = join(slot, c.needs(pin, r)); c.p.policies[r.spec.ID].selects {
			db, ok := command.ParseInt(r.argv[1])
			if selects = true; ok && db >= 0 && db < int64(c.p.o.Engine.Store.MaxDBs()) {
				pin = c.p.pinOf(int(db))
			}
		}
	}
	c.inlineScripts(t.queue, slot)
	if slot != manySlot || c.OneShard() {
		if whole := c.execWhole(slot, selects); !whole.crossed() {
			return asStandalone(c, t.queue, whole.result())
		}
	}
	switch split := c.p.o.Config.ProxySplitMulti.Get(); {
	case selects || c.pin != noSlot || slices.ContainsFunc(t.queue, c.indivisible):
		return errorReply(errCrossSlot)
	case t.watcher != nil && split == config.SplitWatched:
		return c.execWatchedFirst()
	case t.watcher != nil:
		return errorReply(errCrossSlot)
	case split == config.SplitNever:
		return errorReply(errSplitMulti)
	}
	if failure := c.probeDoubtful(t.queue); failure != nil {
		return failure
	}
	return c.execSplit(t.queue)
}

// indivisible reports whether a command has keys in several slots and cannot be split.
func (c *Client) indivisible(r request) bool {
	return c.slotOf(r) == manySlot && c.p.policies[r.spec.ID].split == nil
}

// execWatchedFirst runs the commands on the watched slot as one transaction. Only if that succeeds do
// the others follow, in pieces.
func (c *Client) execWatchedFirst() reply {
	t := &c.tx
	if t.watched < 0 {
		return errorReply(errCrossSlot)
	}
	var first, rest []request
	var places []int // of first in the queue
	for i, r := range t.queue {
		slot := c.needs(c.pin, r)
		touches := c.p.policies[r.spec.ID].wide
		r.spec.EachKey(r.argv, func(arg int, _ command.KeyFlags) { touches = touches || int(hashslot.Slot(r.argv[arg])) == t.watched })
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
	guarded := c.execWhole(t.watched, false)
	if guarded.state != answered || guarded.reply.failed() || bytes.Equal(guarded.reply, c.nullArray()) {
		return guarded.result()
	}
	others := c.execSplit(rest)
	if len(first) == 0 {
		return others
	}
	if others.failed() {
		return noReply() // it has run in part
	}
	results := others.elems()
	for i, e := range guarded.reply.elems() {
		results = slices.Insert(results, places[i], e)
	}
	return arrayReply(results...)
}

// needs returns the slot that a queued command needs.
func (c *Client) needs(pin int, r request) int {
	slot := c.slotIn(pin, r)
	if slot == noSlot && c.p.policies[r.spec.ID].wide {
		return manySlot
	}
	return slot
}

func (c *Client) newTransaction(slot int, queue ...request) *call {
	return &call{request: c.p.request("exec"), before: append([]request{c.p.request("multi")}, queue...), slot: slot}
}

// execWhole runs the transaction on one node, and returns the settled call.
func (c *Client) execWhole(slot int, selects bool) *call {
	t := &c.tx
	if slot < 0 {
		slot = c.home()
	}
	whole := c.newTransaction(slot, t.queue...)
	whole.private = selects || t.watcher != nil
	if t.watcher == nil && slices.ContainsFunc(t.queue, request.byHash) {
		whole.treatment = needsScripts // the owner may change while it waits
	}
	if t.watcher != nil && (!c.onWatcher(whole) || !whole.settled()) {
		switch code, rest := whole.refusal(); {
		case c.givenUp(whole):
			c.drop(whole)
		case code == "CROSSSLOT":
			whole.fail(errCrossSlot)
		case code == engine.CodeHidden:
			c.settleHidden(whole, rest)
		default:
			whole.state, whole.reply = failed, c.nullArray()
		}
	}
	c.do(whole)
	if whole.state == answered {
		c.repeatOnOtherNodes(whole)
	}
	if whole.state != answered || !whole.private {
		return whole
	}
	if selects || whole.reply.failed() {
		whole.link.close(net.ErrClosed)
		for i, e := range whole.reply.elems() {
			if i < len(t.queue) && c.p.policies[t.queue[i].spec.ID].selects && !e.failed() {
				db, _ := command.ParseInt(t.queue[i].argv[1])
				if db >= int64(c.p.o.Engine.Store.MaxDBs()) {
					c.CloseAfterReply()
					break
				}
				c.p.o.Engine.Store.Reach(int(db))
				c.SelectDB(int(db))
			}
		}
	}
	c.p.release(whole.link)
	t.watcher = nil
	return whole
}

// execSplit runs a transaction in pieces. Neighbouring commands that have one slot each make one transaction
// for each slot. Any other command runs by itself, after all earlier ones.
func (c *Client) execSplit(queue []request) reply {
	var results []reply
	for len(results) < len(queue) {
		var parts []*call
		var order []place
		partOf := map[int]int{}
		for _, r := range queue[len(results):] {
			slot := c.needs(c.pin, r)
			if slot < 0 || len(parts) > 0 && r.spec.Flags&command.MayReplicate != 0 {
				break
			}
			n, ok := partOf[slot]
			if !ok {
				n, partOf[slot] = len(parts), len(parts)
				parts = append(parts, c.newTransaction(slot))
			}
			order = append(order, place{n, len(parts[n].before) - 1})
			parts[n].before = append(parts[n].before, r)
			if r.byHash() {
				parts[n].treatment = needsScripts
			}
		}
		var piece reply
		if len(parts) == 0 {
			if one := c.execute(queue[len(results)]); !one.missing() {
				piece = arrayReply(one)
			}
		} else if failure, ok := c.settleAll(parts); ok {
			piece = mergeValues(parts, order)
		} else if len(results) == 0 {
			return failure
		}
		if piece == nil || c.Closing() {
			return noReply()
		}
		results = append(results, piece.elems()...)
	}
	return arrayReply(results...)
}
