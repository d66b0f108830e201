package proxy

import (
	"bytes"
	"fmt"

	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/outage"
)

// hiddenMark precedes an error in place of which the client is disconnected. Such a reply is missing, like noReply.
const hiddenMark = string(engine.Declined) + engine.CodeHidden + " "

// unserved returns the reply to a command for which the wait for the cluster is over.
func (c *Client) unserved(errText string) reply {
	failure := errorReply(errText)
	if outage.Decide(outage.Down, outage.Request{Hides: c.p.o.Config.HideClusterErrors.Get() && !c.KeepsErrors()}) == outage.Close {
		return append(reply(hiddenMark), failure[1:]...)
	}
	return failure
}

// giveUp settles a call with that reply.
func (c *Client) giveUp(one *call, errText string) {
	one.state, one.reply = failed, c.unserved(errText)
}

// whyUnserved returns the error for a call that was tried until the time was over.
func (c *Client) whyUnserved(one *call) string {
	if code, rest := one.refusal(); code == "NOREPLICAS" && len(one.before) > 0 {
		return "EXECABORT Transaction discarded because of: " + code + " " + rest
	} else if code == "NOREPLICAS" {
		return code + " " + rest
	}

	missing := fmt.Sprint("slot ", one.slot)
	if one.spec.Search != nil { // its own slot only says where it is sent
		missing = "a slot"
	}
	return fmt.Sprintf("CLUSTERDOWN The command was not run, because %s was not served %s: %s", missing, c.inTime(), one.why())
}

// closeInstead disconnects the client in place of a reply, after the earlier ones.
func (c *Client) closeInstead(r reply) {
	if errText, hidden := bytes.CutPrefix(r, []byte(hiddenMark)); hidden && !c.Closing() {
		c.p.o.Engine.NoteHidden(string(bytes.TrimSpace(errText)))
	}
	c.CloseAfterReply()
}
