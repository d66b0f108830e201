package proxy

import (
	"errors"
	"slices"
	"time"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/cluster/peers"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/acl"
	"github.com/skeindb/skein/internal/command/engine"
)

// A link has the rights of a user because the forwarding node vouches for its client. The owner still declines
// the commands of a client whose acl.Standing is not enough there.

const (
	errNoAuth  = "NOAUTH Authentication required."
	codeNoAuth = "NOAUTH"
)

// lockedOut settles a call that an owner keeps turning away because of the client's standing or the link's login.
func (c *Client) lockedOut(one *call) bool {
	refused := one.state == unsent && errors.As(one.err, new(refusedError))
	switch code, _ := one.refusal(); {
	case refused && c.dismissed.Load(): // its user has been deleted here too
		one.state = unknown
	case c.troubled.IsZero() || time.Since(c.troubled) <= min(peers.AccessPatience, c.p.timeout()/2):
		return false
	case refused:
		one.fail("ERR The proxy port cannot use " + one.why())
	case code == codeNoAuth:
		one.fail(errNoAuth)
	default:
		return false
	}
	return true
}

// admits reports whether the link's client may use this node. It may always withdraw a blocked command.
func (o *owner) admits(spec *command.Spec, argv [][]byte) bool {
	return acl.Admits(o.s.Account(), o.standing) || spec == o.forward && len(argv) > 2 && command.Word(argv[2], "unblock")
}

// trial returns a request that changes nothing, and fails where the user may not run r.
func (p *Proxy) trial(r request) request {
	trial := p.request("cluster", "forward", "slots")
	trial.argv = append(trial.argv, r.argv...)
	return trial
}

// lacksRight returns the error reply if the link's user may not run a command, or "".
func (o *owner) lacksRight(argv [][]byte) string {
	spec := o.p.o.Engine.Table.Written(argv)
	if spec == nil || !spec.ArityOK(len(argv)) || o.s.Permits(spec, argv) {
		return ""
	}
	return "NOPERM User " + o.user + " has no permissions to run the '" + spec.Full + "' command"
}

// refusedListener returns the error reply if an owner would not let the client listen there, or nil.
func (c *Client) refusedListener(b engine.Batch, i int) (failure reply) {
	spec, argv := b.Command(i)
	r := request{spec, argv}
	if r.spec.Proxy == command.Monitors {
		_, _, failure = c.readAll(c.p.trial(r))
	} else if r.spec.Flags&command.Subscribes != 0 && !r.spec.HasKeys() && namesEvents(r) {
		failure = c.refusedElsewhere(r)
	} else if r.spec.Channels == command.AllAreChannels && r.spec.HasKeys() {
		failure = c.refusedChannels(b, i)
	}
	return failure
}

// refusedChannels is refusedListener for shard channels. One request to each owner also covers the following commands
// of the same kind, unless it fails.
func (c *Client) refusedChannels(b engine.Batch, i int) (failure reply) {
	if i < c.channelsChecked {
		return nil
	}
	spec, _ := b.Command(i)
	end := i + 1
	for ; end < b.Len(); end++ {
		if next, _ := b.Command(end); next != spec || !b.Valid(end) {
			break
		}
	}

	failure = c.tryChannels(b, i, end)
	if failure == nil {
		c.channelsChecked = end
	} else if end > i+1 {
		failure = c.tryChannels(b, i, i+1)
	}
	return failure
}

// tryChannels asks the owners about the shard channels of some commands.
func (c *Client) tryChannels(b engine.Batch, from, to int) (failure reply) {
	v := c.p.o.View()
	var trials []*call
	for i := from; i < to; i++ {
		spec, argv := b.Command(i)
		spec.EachKey(argv, func(arg int, _ command.KeyFlags) {
			slot := int(hashslot.Slot(argv[arg]))
			n := slices.IndexFunc(trials, func(one *call) bool { return v.Owner(one.slot) == v.Owner(slot) })
			if n < 0 {
				n, trials = len(trials), append(trials, newCall(c.p.trial(request{spec, argv[:1]}), slot))
			}
			trials[n].argv = append(trials[n].argv, argv[arg])
		})
	}
	if len(trials) > 0 {
		c.BeforeWait()
	}
	failure, _ = c.settleAll(trials)
	return failure
}
