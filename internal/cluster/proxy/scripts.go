package proxy

import (
	"bytes"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/command"
)

// Some clients send a script's text once for each connection, and then only its hash. Their connection outlives the
// owner, so the forwarding node keeps the scripts too, in its own cache.

// keepScripts puts the scripts of a call into that cache, or notes that they are still in use.
func (c *call) keepScripts() {
	for _, r := range c.before {
		r.program()
	}
	c.program()
}

// program returns the script or function of a command if this node has it, and otherwise nil.
func (r request) program() *command.Program {
	if r.spec.Program == nil {
		return nil
	}
	return r.spec.Program(r.argv)
}

func (r request) byHash() bool { return r.spec.Proxy == command.ScriptByHash }

// inlineScript turns EVALSHA into EVAL, if any node has the script. A client expects a script to be known
// once it has run it, whichever shard that was on.
func (c *Client) inlineScript(r *request) bool {
	if !r.byHash() {
		return false
	}
	inlined := c.inlineKept(r)
	if inlined {
		return true
	}
	for _, found := range c.askNodes(c.p.request("script", "show", string(bytes.ToLower(r.argv[1])))) {
		if !found.failed() {
			*r = c.p.withText(*r, found.text())
			return true
		}
	}
	return false
}

// inlineKept is inlineScript for a script that this node has.
func (c *Client) inlineKept(r *request) bool {
	kept := r.program()
	if !r.byHash() || kept == nil {
		return false
	}
	eval := c.p.withText(*r, kept.Text)
	if !c.Permits(eval.spec, eval.argv) {
		return false
	}
	*r = eval
	return true
}

func (p *Proxy) withText(r request, text []byte) request {
	eval := p.request(p.policies[r.spec.ID].inline, string(text))
	return request{eval.spec, append(eval.argv, r.argv[2:]...)}
}

// inlineScripts replaces the hashes of the scripts that their shard lacks. Within a transaction, the owner
// cannot decline a single command. slot is that of the transaction.
func (c *Client) inlineScripts(queue []request, slot int) {
	if slot < 0 {
		slot = c.home()
	}
	type script struct {
		hash string
		slot int
	}
	present := map[script]bool{}
	for i, r := range queue {
		if c.p.policies[r.spec.ID].inline == "" {
			continue
		}
		s := script{string(r.argv[1]), c.slotOf(r)}
		if s.slot < 0 {
			s.slot = slot
		}
		if present[s] {
			continue
		}
		present[s] = true
		exists, err := c.ask(s.slot, c.p.request("script", "exists", s.hash))
		if err == nil && len(exists.elems()) == 1 && exists.elems()[0].int() == 0 {
			c.inlineScript(&queue[i])
		}
	}
}

// repeatOnOtherNodes runs the SCRIPT LOAD and SCRIPT FLUSH of an answered transaction wherever that has not run.
func (c *Client) repeatOnOtherNodes(whole *call) {
	for _, r := range whole.before {
		onAll := r.spec.Proxy == command.OnAllNodes || r.spec.Proxy == command.ClearsAllNodes
		if onAll && !whole.reply.failed() && !whole.reply.null() {
			c.askSome(r, patience, func(n *model.NodeView) bool { return n.ID != whole.link.key.node })
		}
	}
}
