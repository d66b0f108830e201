package cluster

import "bytes"

// The internal secret is the password with which the nodes of a cluster log in to each other for
// Redis's atomic slot migration. Each node draws one at its start and sends it in its pings. A node
// that receives a smaller one adopts it, so all members end up with the same. It is never saved.
//
// A node sends its secret only to members that need it: a Redis 8 that has sent its own, and a Skein
// that sets MFlagSecret but not FeatureLogin. Other servers would log a warning for each ping, or read
// the secret as an address. So it does not cross the network in a cluster of current Skein nodes.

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

// LoginSupport says whether a node has Skein's own login between nodes (package nodelogin).
type LoginSupport uint8

// The answers.
const (
	LoginUnknown LoginSupport = iota // no message of the node has arrived yet
	LoginAbsent
	LoginPresent
)

func (m *Machine) loginSupport(n *node) LoginSupport {
	switch {
	case n == m.self && m.cfg.NodeLogin, n.features&FeatureLogin != 0:
		return LoginPresent
	case n == m.self, n.spoke:
		return LoginAbsent
	}
	return LoginUnknown
}

// drawSecret gives self a new secret, if it is to have one.
func (m *Machine) drawSecret() {
	if m.cfg.NewSecret != nil {
		m.secret, m.viewChanged = m.cfg.NewSecret(), true
		m.secretRenewals++
	}
}

// counterLen is how many characters at the start of a secret RenewSecret counts down.
const counterLen = 8

// RenewSecret replaces the secret by one that a former member does not know. The new one is smaller,
// so that all members adopt it, Redis too: its first characters are those of the old one minus 1, as a
// number whose digits are the printable characters. The rest is random.
func (m *Machine) RenewSecret() {
	old := m.secret
	m.drawSecret()
	for i := counterLen - 1; i >= 0 && m.hasSecret(); i-- {
		if old[i] > '!' {
			old[i]--
			copy(m.secret[:], old[:counterLen])
			return
		}
		old[i] = '~'
	}
}

func (m *Machine) hasSecret() bool { return m.secret != Secret{} }

// addSecret adds the secret to the ping extensions for node to.
func (m *Machine) addSecret(e *Extensions, to *node) {
	if m.hasSecret() && to.secretKind != SecretNone && to.features&FeatureLogin == 0 {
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
