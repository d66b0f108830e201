package membership

import (
	"bytes"

	"github.com/skeindb/skein/internal/cluster/model"
)

// The internal secret is the password with which the nodes of a cluster log in to each other for
// Redis's atomic slot migration. Each node draws one at its start and sends it in its pings. A node
// that receives a smaller one adopts it, so all members end up with the same. It is never saved.
//
// A node sends its secret only to a Redis 8 that has sent its own. Other servers would log a warning for
// each ping, or read the secret as an address. So it does not cross the network in a cluster of Skein nodes.

// DrawSecret gives self a new secret, if it is to have one.
func (gs *Gossip) DrawSecret() {
	if gs.env.Cfg.NewSecret != nil {
		gs.secret, gs.out.ViewChanged = gs.env.Cfg.NewSecret(), true
		gs.secretRenewals++
	}
}

// counterLen is how many characters at the start of a secret RenewSecret counts down.
const counterLen = 8

// RenewSecret replaces the secret by one that a former member does not know. The new one is smaller,
// so that all members adopt it, Redis too: its first characters are those of the old one minus 1, as a
// number whose digits are the printable characters. The rest is random.
func (gs *Gossip) RenewSecret() {
	old := gs.secret
	gs.DrawSecret()
	for i := counterLen - 1; i >= 0 && gs.hasSecret(); i-- {
		if old[i] > '!' {
			old[i]--
			copy(gs.secret[:], old[:counterLen])
			return
		}
		old[i] = '~'
	}
}

func (gs *Gossip) hasSecret() bool { return gs.secret != model.Secret{} }

// addSecret adds the secret to the ping extensions for node to.
func (gs *Gossip) addSecret(e *model.Extensions, to *Node) {
	if gs.hasSecret() && to.usesSecret && !to.RunsSkein() {
		e.Secret = bytes.Clone(gs.secret[:])
	}
}

// TakeSecret applies what a PING, PONG or MEET of a member says about the secret.
func (gs *Gossip) TakeSecret(sender *Node, msg *model.Message) {
	if !gs.hasSecret() {
		return
	}
	theirs := msg.Ext.Secret
	// A Redis 8 sends no extensions until it has heard that self accepts them.
	mayFollow := msg.Features == 0 && msg.MFlags&model.MFlagExtData != 0 && msg.Ext.ShardID.IsZero()
	if uses := theirs != nil || (sender.usesSecret && mayFollow); uses != sender.usesSecret {
		sender.usesSecret = uses
		gs.nodes.Changed(sender)
	}

	switch order := bytes.Compare(theirs, gs.secret[:]); {
	case len(theirs) != model.IDLen:
	case order < 0 && model.Secret(theirs) != model.Secret{}:
		gs.secret, gs.out.ViewChanged = model.Secret(theirs), true
	case order > 0: // the next ping may be seconds away
		gs.SendGossip(sender.Out, model.TypePong)
	}
}

// SecretView returns the secret, and how often this node has drawn one.
func (gs *Gossip) SecretView() (model.Secret, uint64) { return gs.secret, gs.secretRenewals }
