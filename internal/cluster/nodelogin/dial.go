package nodelogin

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/command/clients"
)

// Errors of a login. A refusal by the other node is a resp.ReplyError.
var (
	ErrUnsupported = errors.New("the node is Redis or Valkey, and does not have the login between nodes")
	ErrUnproved    = errors.New("the node has not proved that it knows this node's cluster-secret or, without one, its masterauth")
	ErrOpenBus     = errors.New("the node is Redis or Valkey, and is trusted only on a protected cluster bus (see cluster-bus-trusted)")
	ErrSilent      = errors.New("the node does not answer on the cluster bus, so the server at its address may be another one, and is sent no password")
	ErrNoPassword  = errors.New("this node has neither cluster-secret nor masterauth, so it cannot log in to other nodes")
	ErrNotMember   = errors.New("the node is not a member of the cluster")
	ErrEnded       = errors.New("the login has ended, because the node was forgotten or a secret was changed")
)

// ErrStranger is the refusal of a node that has yet to hear of this one, or has forgotten it.
const ErrStranger = resp.ReplyError(errNotMember)

// Unauthorized reports whether a login has failed for lack of a credential or of trust, on either side.
// The connection is then still open, and not logged in.
func Unauthorized(err error) bool {
	return err == ErrUnproved || err == ErrOpenBus || err == ErrSilent || err == ErrNoPassword || client.Refused(err)
}

// Rights say what a connection may do after the login.
type Rights struct{ user string }

// Internal are the rights of an internal connection: the commands with the flag command.Peers. A
// password gives them if its user may run PSYNC, which reads all data too.
var Internal = Rights{}

// Of returns the rights that an ACL user has at the other node. A password gives the rights of its
// own user, and those of any user if its own may do everything. cluster-secret gives any.
func Of(user string) Rights { return Rights{user} }

// LogIn logs in to a member over a new connection to its client port. If ctx ends first, it closes
// conn. After ErrUnsupported the caller may use conn in Redis's way.
//
// The other node closes the connection when it no longer accepts the login. The returned connection is
// conn with the same check on this side: once the member is forgotten or this node has given up the
// secret without a renewal, a Write returns ErrEnded.
func (l *Logins) LogIn(ctx context.Context, conn net.Conn, id model.NodeID, rights Rights) (net.Conn, error) {
	list := l.Credentials(ctx).list()
	if rights == Internal && len(list) > 1 && !list[0].full && list[1].full && list[1].password != "" {
		list[0], list[1] = list[1], list[0] // requirepass proves more than a restricted masteruser
	}
	for _, c := range l.Credentials(context.Background()).list() { // the node may have the change already: see KeepCredentials
		if !slices.Contains(list, c) {
			list = append(list, c)
		}
	}
	return l.logInWith(ctx, conn, id, rights, list)
}

// ProvedTrust is Logins.Trusted for the node at the other end of a connection that LogIn has returned.
func ProvedTrust(conn net.Conn) bool { return conn.(*guarded).credential.full }

func (l *Logins) logInWith(ctx context.Context, conn net.Conn, id model.NodeID, rights Rights, credentials []credential) (net.Conn, error) {
	switch n := l.awaitAnswer(ctx, id); {
	case n == nil:
		return nil, ErrNotMember
	case needsRedisLogin(n):
		return nil, ErrUnsupported
	}
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	err := ErrNoPassword
	for i, c := range credentials {
		failure := l.prove(conn, hello{from: l.o.View().Myself().ID, to: id, method: c.method, owner: c.owner, user: rights.user}, c)
		switch {
		case failure == nil:
			l.dialed.note(id, hostOf(conn), c.key)
			return &guarded{Conn: conn, host: hostOf(conn), logins: l, id: id, credential: c}, nil
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case failure == ErrUnsupported:
			// A server must not get a password by refusing.
			switch n := member(l.o.View(), id); {
			case n == nil || n.Login == model.LoginPresent:
				return nil, ErrUnproved
			case !needsRedisLogin(n):
				return nil, ErrSilent
			}
			return nil, failure
		case failure != ErrUnproved && !client.Refused(failure):
			return nil, failure
		case i == 0:
			err = failure
		}
	}
	return nil, err
}

// needsRedisLogin reports whether a member lacks this login, and answers on the bus. Membership alone is not
// enough: it outlasts a rotation of cluster-secret, and the address of a stopped node may go to another server.
func needsRedisLogin(n *model.NodeView) bool { return n.Login == model.LoginAbsent && n.Answers }

// Trust says which nodes without this login may be sent masterauth.
type Trust uint8

const (
	// Needed is for what a cluster cannot do without: replication, and the migration of slots.
	// The other node is one of this node's shard, or the other end of a migration.
	Needed Trust = iota
	// Optional is for questions to any member. A node without this login is trusted only if
	// strangers cannot join the bus.
	Optional
)

// AsReplicationUser logs in with the rights of masteruser. If it returns no connection and no error,
// the caller goes on as Redis does, and sends AUTH if masterauth is set.
func (l *Logins) AsReplicationUser(ctx context.Context, conn net.Conn, id model.NodeID, trust Trust) (net.Conn, error) {
	user, own := defaultUser, l.Credentials(ctx)
	if own.masterAuth != "" {
		user = cmp.Or(own.masterUser, defaultUser)
	} else if trust == Needed || !own.protected {
		return nil, nil // there is no password to protect
	}
	credentials := own.list()
	if trust == Needed && own.masterUser == "" {
		// As in Redis, a wrong masterauth fails, even at a node that needs no password.
		credentials = credentials[:min(1, len(credentials))]
	}
	in, err := l.logInWith(ctx, conn, id, Of(user), credentials)
	switch {
	case err != ErrUnsupported && err != ErrNoPassword:
		return in, err
	case trust == Needed || l.provedOnBus(id):
		return nil, nil
	case err == ErrUnsupported:
		return nil, ErrOpenBus
	}
	return nil, err
}

// provedOnBus reports whether a member answers on a bus that strangers cannot join. Membership alone is
// not enough, because it outlasts a rotation of cluster-secret.
func (l *Logins) provedOnBus(id model.NodeID) bool {
	n := member(l.o.View(), id)
	return n != nil && n.Answers && !l.o.Config.BusIsOpen()
}

// answerWait is how long a node waits to hear from a member over the bus, after a start or a lost link. It then
// tries the login without knowing whether the member has it, which leaves an entry in a Redis's ACL LOG.
const answerWait = 500 * time.Millisecond

func (l *Logins) awaitAnswer(ctx context.Context, id model.NodeID) *model.NodeView {
	for end := time.Now().Add(answerWait); ; time.Sleep(answerWait / 50) {
		if n := member(l.o.View(), id); n == nil || n.Login == model.LoginPresent || needsRedisLogin(n) || ctx.Err() != nil || time.Now().After(end) {
			return n
		}
	}
}

// maxReply limits what a node that has proved nothing can make this one read.
const maxReply = 64 << 10

// prove runs one exchange.
func (l *Logins) prove(conn net.Conn, h hello, c credential) error {
	mine := newHalf(c.key)
	h.share = mine.share
	node := client.New(conn)
	node.MaxBytes = maxReply
	reply, err := node.Send("AUTH", clients.NodeUser, string(h.encode()))
	if err != nil {
		return err
	}
	if err := refusal(&reply); err != nil {
		return err
	}
	response := mine.respond(h.encode(), reply.Str, c.password, l.tokenFor(h.to))
	if response == nil {
		return ErrUnproved
	}
	if reply, err = node.Send("AUTH", clients.NodeUser, string(response)); err != nil {
		return err
	}
	return refusal(&reply)
}

// refusal interprets an error reply. Other servers take the login for that of an unknown user.
func refusal(reply *resp.Reply) error {
	if reply.Err() == nil {
		return nil
	}
	if refused := resp.ReplyError(reply.Str); refused.Code() != "WRONGPASS" {
		return refused
	}
	return ErrUnsupported
}

// UntilRotation returns a stream that ends with ErrEnded once this node no longer accepts secret, the
// cluster-secret with which it has logged in over conn, nor one with which it has renewed that login. It is for
// a connection on which this node mostly reads: the other node may have kept the old secret, and then does not close the connection.
func (l *Logins) UntilRotation(stream io.ReadWriteCloser, conn net.Conn, id model.NodeID, secret string) io.ReadWriteCloser {
	if secret == "" {
		return stream
	}
	return &guardedStream{stream, conn, l, id, hostOf(conn), secret}
}

type guardedStream struct {
	io.ReadWriteCloser
	conn   net.Conn
	logins *Logins
	id     model.NodeID
	host   string
	secret string
}

// NetConn returns the connection under the stream.
func (g *guardedStream) NetConn() net.Conn { return g.conn }

func (g *guardedStream) Read(b []byte) (int, error) {
	n, err := g.ReadWriteCloser.Read(b)
	if !g.accepted() {
		g.Close()
		return 0, ErrEnded
	}
	return n, err
}

func (g *guardedStream) accepted() bool {
	c := g.logins.o.Config
	if g.secret == c.ClusterSecret.Get() || g.secret == c.ClusterSecretAlso.Get() {
		return true
	}
	for _, secret := range c.ClusterSecrets() {
		if secret != "" && g.logins.dialed.has(g.id, g.host, []key{secretKey(secret)}) {
			g.secret = secret
			return true
		}
	}
	return false
}

// guarded is a connection on which this node has logged in.
type guarded struct {
	net.Conn
	logins     *Logins
	id         model.NodeID
	host       string
	credential credential
	checked    *model.View // the last view in which id was a member
}

// NetConn returns the underlying connection.
func (g *guarded) NetConn() net.Conn { return g.Conn }

func (g *guarded) Write(b []byte) (int, error) {
	if !g.valid() {
		return 0, ErrEnded
	}
	return g.Conn.Write(b)
}

func (g *guarded) valid() bool {
	l := g.logins
	if v := l.o.View(); v != g.checked {
		if member(v, g.id) == nil {
			return false
		}
		g.checked = v
	}
	if g.credential.method == byPassword && slices.Contains(l.o.Config.ClusterSecrets(), "") {
		return true
	}
	accepted := l.secretKeys()
	return slices.Contains(accepted, g.credential.key) || l.dialed.has(g.id, g.host, accepted)
}
