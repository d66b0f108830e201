package proxy

import (
	"bufio"
	"bytes"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/peers"
	"github.com/skeindb/skein/internal/cluster/proxy/lease"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/acl"
	"github.com/skeindb/skein/internal/command/engine"
)

// request is a command of a client.
type request struct {
	spec *command.Spec
	argv [][]byte
}

// call is a command, or a transaction, for the owner of one slot.
type call struct {
	request              // EXEC, for a transaction
	before     []request // MULTI and the queued commands
	slot       int
	repeatable bool // it changes nothing
	private    bool // it needs a link to itself, which the caller releases after an answer
	manySlots  bool // it has keys in several, which the only shard may use together
	from       signature
	treatment  treatment

	state  state
	reply  reply // when answered or declined
	queued reply // likewise: the replies to before
	err    error // when unsent or unknown
	link   *link // the last that it was given to
	sentAt lease.Reading
}

type state uint8

const (
	fresh    state = iota
	underWay       // the link owns the call
	unsent         // it has had no effect
	declined       // likewise
	answered       // from here on, the call is settled
	failed         // it has had no effect, and the reply says why
	unknown        // it may have run
)

func newCall(r request, slot int) *call {
	return &call{request: r, slot: slot, repeatable: r.repeatable()}
}

func (r request) repeatable() bool {
	return r.spec.Flags&(command.Write|command.MayReplicate|command.Admin) == 0 && r.spec.Group != command.Scripting && r.spec.Proxy != command.UsesCursor
}

func (r request) mayWrite() bool { return r.spec.Flags&(command.Write|command.MayReplicate) != 0 }

func (c *call) mayWrite() bool {
	return c.request.mayWrite() || slices.ContainsFunc(c.before, request.mayWrite)
}

// onlyOnKeys reports whether a call has no effects other than messages and writes to the owner's keys.
func (c *call) onlyOnKeys() bool {
	other := func(r request) bool { return r.spec.Flags&(command.Admin|command.OwnLocks|command.Freezes) != 0 }
	return !other(c.request) && !slices.ContainsFunc(c.before, other)
}

func (c *call) settled() bool { return c.state >= answered }

func (c *call) fail(text string) { c.state, c.reply = failed, errorReply(text) }

// result returns the reply of a settled call. That is an error unless the call was answered, and never nil.
func (c *call) result() reply {
	if !c.settled() {
		panic(fmt.Sprintf("proxy: %s has no result in state %d", c.spec, c.state))
	}
	if c.state == unknown {
		return noReply()
	}
	if len(c.before) > 0 && c.state == answered && c.reply.failed() && !c.queued.failed() { // the client was told that all commands were queued
		for line := range bytes.Lines(c.queued) {
			if reply(line).failed() {
				return errorReply("EXECABORT Transaction discarded because of: " + string(reply(line).text()))
			}
		}
	}
	return c.reply
}

// read takes the call's replies from a link. The owner repeats a refusal for the rest of a transaction,
// so the last one tells the outcome.
func (c *call) read(l *link, r *bufio.Reader) (err error) {
	c.queued, c.reply = c.queued[:0], c.reply[:0]
	if buffered, _ := r.Peek(r.Buffered()); len(c.before) == 0 {
		if n := shortString(buffered); n > 0 {
			c.state, c.reply = answered, append(c.reply, buffered[:n]...)
			_, err = r.Discard(n)
			return err
		}
	}
	for range len(c.before) + 1 {
		if err = l.readPushes(r); err != nil {
			return err
		}
		c.queued = append(c.queued, c.reply...)
		if c.reply, err = appendReply(c.reply[:0], r); err != nil {
			return err
		} else if string(c.reply) == engine.NothingWritten {
			return errNothingWritten
		}
	}
	if c.state = answered; c.reply[0] != engine.Declined {
		return nil
	}
	c.state = declined
	if code, _ := c.refusal(); code == engine.CodeTooLong {
		c.state = unknown // which closes the client
	} else if code == codeEnded {
		l.retired.Store(true)
		l.p.cachesDue.Store(true)
	}
	return nil
}

// refusal returns the code of a declined call's reply, and the rest.
func (c *call) refusal() (code, rest string) {
	if c.state == declined {
		code, rest, _ = strings.Cut(string(c.reply.text()), " ")
	}
	return code, rest
}

// why says what has kept a call from running.
func (c *call) why() string {
	switch code, rest := c.refusal(); {
	case code == "MOVED" || code == "READONLY":
		return "the node that was asked no longer serves it"
	case code == "ASK" || code == "TRYAGAIN":
		return "the slot is moving to another node"
	case code != "":
		return rest
	case c.link != nil:
		return fmt.Sprintf("node %s: %v", c.link.key.node, c.err)
	}
	return "no reachable node serves it"
}

const (
	maxHops  = 3       // redirections that are followed without a pause
	maxCalls = 1024    // that a client sends at once
	maxHeld  = 8 << 20 // bytes of replies that wait for an earlier one, beyond which no more are asked for
)

// settle sends calls until the first of them is settled. The others go along, and calls of one slot run in order.
func (c *Client) settle(calls []*call) {
	head := calls[0]
	for hops := 0; !head.settled(); {
		v := c.p.o.View()
		code, rest := head.refusal()
		switch {
		case c.givenUp(head):
			c.drop(head)
			return
		case head.state == fresh || code == codeSkipped:
		case c.lockedOut(head):
			return
		case c.timedOut(head):
			c.gaveUp, c.silent = time.Now(), head.link.key.node
			c.giveUp(head, "CLUSTERDOWN The command has had no effect, and got no reply within proxy-timeout: "+head.why())
			return
		case code == "CROSSSLOT":
			head.fail(errCrossSlot)
			return
		case code == engine.CodeHidden:
			c.settleHidden(head, rest)
			return
		case code == engine.CodeSlow && c.blocked.Load() == nil && !c.outdated():
			c.divert(v, calls[:min(len(calls), maxCalls)])
			continue
		case code == engine.CodePaused || code == engine.CodeSlow:
			if !c.sitOutPause() {
				c.giveUp(head, "CLUSTERDOWN The command was not run, because its shard is paused")
				return
			}
		case code == "NOSCRIPT" && len(head.before) > 0:
			head.treatment &^= needsScripts
			c.inlineScripts(head.before, head.slot)
		case code == "NOSCRIPT":
			if !c.inlineScript(&head.request) {
				head.fail(code + " " + rest)
				return
			}
		default:
			if id, ok := model.ParseID(rest); ok && hops < maxHops && peers.Reachable(v.Node(id)) && !c.outdated() && c.blocked.Load().resume(head) {
				hops++
				c.redirect(head, id, code == "ASK")
				continue
			}
			c.noteSilence(head)
			hops = 0
			if !c.awaitSlot(head.slot) {
				c.settleUnserved(head)
				return
			}
			v = c.p.o.View()
		}
		if c.outdated() {
			head.state = unknown // which closes the client
			return
		}
		c.blocked.Load().resume(head)
		c.sendAll(v, calls[:min(len(calls), maxCalls)])
	}
	if head.state == answered && !head.repeatable && head.spec.Flags&command.ReadOnly == 0 {
		c.wrote(head.link.key.node, head.link.peer.Load().runID)
	}
}

// timedOut reports whether a call has waited for all of proxy-timeout at a node that is up. Another attempt
// would only add load.
func (c *Client) timedOut(one *call) bool {
	code, _ := one.refusal()
	late := code == engine.CodeLate && !one.private && !one.link.renewable()
	unanswered := one.state == unsent && one.err == errBusy
	return (late || unanswered) && c.p.now()-one.sentAt >= c.p.timeout()
}

// do settles one call, and returns its result.
func (c *Client) do(one *call) reply {
	c.settle([]*call{one})
	return one.result()
}

// ask runs a read that the proxy needs for itself. A refusal, a broken link and an oversized reply are all errors.
func (c *Client) ask(slot int, r request) (reply, error) {
	got := c.do(&call{request: r, slot: slot, repeatable: true})
	if got.failed() {
		return nil, resp.ReplyError(got.text())
	}
	return got, nil
}

// redirect sends a call to the node that its owner has named. It goes alone, so nothing overtakes it.
func (c *Client) redirect(head *call, to model.NodeID, asking bool) {
	flags := ""
	if asking {
		flags = flagAsking
	}
	l := c.linkFor(to, head)
	l.do(flags, head)
	c.sent(l, head)
}

// divert is sendAll with a private link for the group of the first call, whose wait then holds up no other client.
func (c *Client) divert(v *model.View, calls []*call) {
	head := calls[0]
	head.private = true
	c.sendAll(v, calls)
	head.private = false
	if head.state == answered {
		c.p.release(head.link)
	}
	if c.caching != nil {
		c.caching.catchUp()
	}
}

// sendAll sends the calls that are not settled to the owners of their slots, and waits for the outcome.
func (c *Client) sendAll(v *model.View, calls []*call) {
	groups, held := c.groups[:0], 0
	for _, one := range calls {
		if one.settled() {
			held += len(one.reply)
		}
	}
	if held > maxHeld {
		calls = calls[:1]
	}
	for _, one := range calls {
		if one.state == unknown {
			break // the connection ends there
		}
		if one.settled() {
			continue
		}
		if c.givenUp(one) {
			break
		}
		n := v.Owner(one.slot)
		if one != calls[0] && (len(groups) != 1 || n != v.Owner(calls[0].slot)) && one.mayPublish() {
			break
		}
		if one != calls[0] && (one.manySlots || calls[0].manySlots) && v.SoleOwner() == nil {
			break // it is about to be split, and nothing may overtake its parts
		}
		if !c.reaches(n) {
			one.state, one.link, one.err = unsent, nil, nil
			break
		}
		i := 0
		for i < len(groups) && groups[i].link.key.node != n.ID {
			i++
		}
		if i == cap(groups) {
			groups = append(groups, group{})[:i]
		}
		if i == len(groups) {
			groups = groups[:i+1]
			groups[i] = group{link: c.linkFor(n.ID, one), calls: groups[i].calls[:0], done: &c.replied, since: c.checked}
		}
		c.prepare(one)
		groups[i].calls = append(groups[i].calls, one)
	}
	for i := range groups {
		groups[i].link.send(&groups[i])
	}
	c.await(&c.replied)
	for i := range groups {
		c.sent(groups[i].link, groups[i].calls[0])
		clear(groups[i].calls)
	}
	c.groups = groups
}

func (c *Client) prepare(one *call) {
	c.sign(one, c.marked)
	one.keepScripts()
	one.state, one.sentAt = underWay, c.checked
	one.treatment |= retried | fenced
}

// launch makes the first attempt at a private call, if it can, and then calls next. No goroutine waits in between.
func (c *Client) launch(one *call, next func()) {
	n := c.p.o.View().Owner(one.slot)
	if !c.reaches(n) || c.outdated() {
		next()
		return
	}
	l := c.linkFor(n.ID, one)
	c.prepare(one)
	l.send(&group{link: l, calls: []*call{one}, done: &c.replied, since: c.checked, then: func() {
		c.sent(l, one)
		next()
	}})
}

func (c *Client) linkFor(node model.NodeID, one *call) *link {
	if !one.private {
		return c.p.link(linkKey{node, c.identity, c.lane})
	}
	l := c.p.link(linkKey{node, c.identity, privateLane})
	l.limited.Store(c.p.policies[one.spec.ID].fansOut)
	c.blocked.Load().enter(l)
	return l
}

// sent follows each use of linkFor.
func (c *Client) sent(l *link, one *call) {
	if !one.private {
		return
	}
	c.blocked.Load().leave(l)
	if c.blocked.Load() != nil && one.state == declined && time.Since(c.paused) > time.Second {
		c.troubled = time.Time{} // the command has been blocking at its owner
	}
	switch code, _ := one.refusal(); {
	case code == "UNBLOCKED": // the owner is about to close the link
		l.close(errFailed)
	case one.state != answered:
		c.p.release(l)
	}
}

// backOff waits before another attempt, and returns false if there is to be none. The command of a client
// that has left is not sent again: it could overwrite what the client writes on its next connection.
func (c *Client) backOff() bool {
	if c.paused = time.Now(); c.troubled.IsZero() {
		c.troubled = c.paused
	}
	waited := c.paused.Sub(c.troubled)
	if c.outOfPatience() || waited > drainTime/2 && c.leaving() {
		return false
	}
	if waited > c.p.timeout() {
		c.gaveUp = c.paused
		return false
	}
	c.caching.releaseMeanwhile()
	time.Sleep(min(time.Millisecond+waited/2, 25*time.Millisecond))
	c.standing = acl.StandingOf(c.Session)
	if b := c.blocked.Load(); b != nil {
		return b.ctx.Err() == nil
	}
	if c.p.ctx.Err() != nil || c.outdated() || c.conn.Gone() {
		c.CloseAfterReply()
		return false
	}
	return true
}

// inTime names the limit that has made pause return false, for an error's text.
func (c *Client) inTime() string {
	if c.leaving() && !c.outOfPatience() {
		return "before this node had to close the connection"
	}
	return "within proxy-timeout"
}

// outOfPatience reports whether a command that arrived with the present one has just waited in vain.
func (c *Client) outOfPatience() bool {
	return !c.gaveUp.IsZero() && time.Since(c.gaveUp) < c.p.timeout()
}

// reaches is reachable, except for the node that such a command has waited for.
func (c *Client) reaches(n *model.NodeView) bool {
	return peers.Reachable(n) && !(c.outOfPatience() && n.ID == c.silent)
}

func (c *Client) noteSilence(one *call) {
	if one.state == unsent && one.link != nil {
		c.silent = one.link.key.node
	}
}

// request returns a command of the proxy's own.
func (p *Proxy) request(args ...string) request {
	argv := words(args...)
	return request{p.o.Engine.Table.Written(argv), argv}
}
