package proxy

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/peers"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/outage"
)

// hiddenMark precedes an error in place of which the client is disconnected. Such a reply is missing, like noReply.
const hiddenMark = string(engine.Declined) + engine.CodeHidden + " "

// refused returns the reply to a command for which the wait for the cluster is over. See outage.Request for othersRun.
func (c *Client) refused(errText string, othersRun bool) reply {
	r := outage.Request{
		Hides:     c.p.o.Config.HideClusterErrors.Get() && !c.KeepsErrors(),
		OthersRun: othersRun && !c.leaving() && c.blocked.Load() == nil,
	}
	switch outage.Decide(outage.Down, r) {
	case outage.Close:
		return append(reply(hiddenMark), errorReply(errText)[1:]...)
	case outage.ReplyLoading:
		c.p.o.Engine.NoteHidden(errText)
		return errorReply(outage.Loading(errText))
	}
	return errorReply(errText)
}

// unserved is refused for a command that has had no effect.
func (c *Client) unserved(errText string) reply { return c.refused(errText, c.p.servesOtherShards()) }

// undecided is refused for a command that may have had one.
func (c *Client) undecided(errText string) reply { return c.refused(errText, false) }

func (p *Proxy) servesOtherShards() bool {
	v := p.o.View()
	return v.State == model.StateOK && v.SoleOwner() == nil
}

// giveUp settles a call that has had no effect.
func (c *Client) giveUp(one *call, errText string) {
	one.state, one.reply = failed, c.unserved(errText)
}

const codeNoReplicas = "NOREPLICAS"

// settleHidden settles a call that was declined with engine.CodeHidden. A shard that lacks replicas has written nothing,
// and still serves reads. After any other error, the call may have had an effect.
func (c *Client) settleHidden(one *call, errText string) {
	one.state, one.reply = failed, c.refused(errText, resp.ReplyError(errText).Code() == codeNoReplicas)
}

// settleUnserved settles a call that was tried until the time was over.
func (c *Client) settleUnserved(one *call) {
	if c.givenUp(one) {
		c.drop(one)
		return
	}
	if code, rest := one.refusal(); code == codeNoReplicas {
		errText := code + " " + rest
		if len(one.before) > 0 {
			errText = "EXECABORT Transaction discarded because of: " + errText
		}
		one.state, one.reply = failed, c.refused(errText, true)
		return
	}

	missing := fmt.Sprint("slot ", one.slot)
	if one.spec.Search != nil { // its own slot only says where it is sent
		missing = "a slot"
	}
	c.giveUp(one, fmt.Sprintf("CLUSTERDOWN The command was not run, because %s was not served %s: %s", missing, c.inTime(), one.why()))
}

// lackedReplica reports whether a settled call of a blocking command was refused for lack of a replica.
func (c *call) lackedReplica() bool {
	got := c.result()
	return got.failed() && resp.ReplyError(strings.TrimPrefix(string(got.text()), hiddenMark[1:])).Code() == codeNoReplicas
}

// awaitSlot is backOff for a command that needs a slot. While other shards serve, the wait counts from the start of
// the outage. Otherwise each new command would hold up its connection again.
func (c *Client) awaitSlot(slot int) bool {
	n := c.p.o.View().Owner(slot)
	longDown := n != nil && !peers.Reachable(n) && c.p.contact(n.ID).unansweredFor() > c.p.timeout()
	if longDown && c.p.servesOtherShards() {
		return false
	}
	return c.backOff()
}

// closeInstead disconnects the client in place of a reply, after the earlier ones.
func (c *Client) closeInstead(r reply) {
	if errText, hidden := bytes.CutPrefix(r, []byte(hiddenMark)); hidden && !c.Closing() {
		c.p.o.Engine.NoteHidden(string(bytes.TrimSpace(errText)))
	}
	c.CloseAfterReply()
}
