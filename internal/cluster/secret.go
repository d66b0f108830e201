package cluster

import "bytes"

// The internal secret is the password with which the nodes of a cluster log in to each other for
// Redis's atomic slot migration. Each node draws one at its start and sends it in its pings. A node
// that receives a smaller one adopts it, so all members end up with the same. It is never saved.
//
// A node sends its secret only to members that take part in this: a Redis 8 that has sent its own,
// and a Skein that sets MFlagSecret. Other servers would log a warning for each ping, or read the
// secret as an address.

// Secret is an internal secret. The zero value is none.
type Secret [IDLen]byte

// String hides the secret from logs and traces.
func (Secret) String() string { return "(secret)" }

// GoString does so for %#v.
func (s Secret) GoString() string { return s.String() }

// SecretKind says in which form a node accepts the internal secret.
type SecretKind uint8

// The forms.
const (
	SecretNone  SecretKind = iota
	SecretRedis            // extension 4: Redis 8.0 or later
	SecretSkein            // an extension of Skein's own, because Skein and Valkey use 4 for an address
)

// drawSecret gives self a new secret, if it is to have one.
func (m *Machine) drawSecret() {
	if m.cfg.NewSecret != nil {
		m.secret, m.viewChanged = m.cfg.NewSecret(), true
	}
}

func (m *Machine) hasSecret() bool { return m.secret != Secret{} }

// addSecret adds the secret to the ping extensions for node to.
func (m *Machine) addSecret(e *Extensions, to *node) {
	if m.hasSecret() && to.secretKind != SecretNone {
		e.Secret, e.SecretForSkein = bytes.Clone(m.secret[:]), to.secretKind == SecretSkein
	}
}

// takeSecret applies what a PING, PONG or MEET of a member says about the secret.
func (m *Machine) takeSecret(sender *node, msg *Message) {
	if !m.hasSecret() {
		return
	}
	theirs, kind := msg.Ext.Secret, SecretNone
	switch {
	case msg.MFlags&MFlagSecret != 0:
		kind = SecretSkein
	case theirs != nil:
		kind = SecretRedis
	case sender.secretKind == SecretRedis && msg.MFlags&MFlagExtData != 0 && msg.Ext.ShardID.IsZero():
		// A Redis 8 sends no extensions until it has heard that self accepts them.
		return
	}
	if sender.secretKind != kind {
		sender.secretKind = kind
		m.changed(sender)
	}
	switch order := bytes.Compare(theirs, m.secret[:]); {
	case len(theirs) != IDLen:
	case order < 0 && Secret(theirs) != Secret{}:
		m.secret, m.viewChanged = Secret(theirs), true
	case order > 0: // the next ping may be seconds away
		m.sendGossip(sender.out, TypePong)
	}
}
