// Package nodelogin is how the Skein nodes of a cluster log in to each other's client port.
//
// A login is a challenge and a response, in two AUTH commands. Both nodes prove that they know the
// cluster-secret or, in a cluster without one, the password of masteruser. The login names both node
// IDs, and is accepted only from a current member. It gives the connection the rights of an ACL user,
// or makes it an internal connection, which may run the commands with the flag command.Peers. The
// connection is closed when the member is forgotten, or when the secret or password is no longer accepted.
// But as after AUTH, a connection with a user stays open when only the password changes.
// Whoever has that secret or password can pose as any member. The login does not encrypt what follows it.
//
// Redis and Valkey do not have this login. Logins.AsReplicationUser decides which of
// them may be sent a password instead. They log in with a password too, or with Redis's internal secret.
//
// Read dial.go (logging in to another node), accept.go (checking a login, and ending it), exchange.go
// (the messages), credentials.go, renewal.go, lockout.go. The package opens no sockets. Any goroutine may call Logins.
package nodelogin

import (
	"crypto/rand"
	"sync"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/command/acl"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/engine"
)

// Options are what Logins needs from its node.
type Options struct {
	Config *config.Config
	ACL    *acl.ACL
	Engine *engine.Engine
	View   func() *model.View // the newest view; it must not block
}

// Logins is a node's part in logins between nodes, in both directions. It implements engine.Peers.
type Logins struct {
	o Options

	seed             string // of tokens
	dialed, accepted proofs

	mu      sync.Mutex // a leaf
	pending map[*clients.Client]*attempt
	granted map[*clients.Client]*grant
}

// New returns the Logins of a node.
func New(o Options) *Logins {
	return &Logins{o: o, pending: map[*clients.Client]*attempt{}, granted: map[*clients.Client]*grant{},
		seed: rand.Text(), dialed: proofs{byNode: map[model.NodeID]proof{}}, accepted: proofs{byNode: map[model.NodeID]proof{}}}
}

// member returns a node that has completed its handshake and has not been forgotten, or nil.
func member(v *model.View, id model.NodeID) *model.NodeView {
	if n := v.Node(id); n != nil && !n.Flags.Has(model.FlagHandshake) {
		return n
	}
	return nil
}
