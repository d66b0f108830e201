package bus

import (
	"errors"
	"net"
	"slices"
	"time"

	"github.com/skeindb/skein/internal/cluster"
	"github.com/skeindb/skein/internal/cluster/linkauth"
)

// noSecret is the value of cluster-secret-also that admits links without authentication.
const noSecret = "none"

// secrets returns the secrets that links may have now; "" stands for none. The node dials with the
// first.
func (b *Bus) secrets() []string {
	list := []string{b.opt.Config.ClusterSecret.Get()}
	switch also := b.opt.Config.ClusterSecretAlso.Get(); also {
	case "":
	case noSecret:
		list = append(list, "")
	default:
		list = append(list, also)
	}
	return list
}

// authenticate runs the handshake of cluster-secret on the link's connection, if one is needed. It
// reports whether the link may be used.
func (l *link) authenticate() bool {
	secrets, conn := l.bus.secrets(), l.conn
	secured, secret, err := conn, secrets[0], error(nil)
	if secret != "" || l.id.Inbound() && len(secrets) > 1 {
		timeout := time.AfterFunc(dialTimeout, func() { conn.Close() })
		if l.id.Inbound() {
			secured, secret, err = linkauth.Accept(conn, secrets)
		} else {
			secured, err = linkauth.Dial(conn, secret)
		}
		timeout.Stop()
	}
	if err != nil {
		l.bus.logRefusal(conn, err)
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conn, l.secret, l.admitted = secured, secret, true
	l.bus.links.admitted.Store(true)
	return true
}

// refusalLogPeriod is the time between two log lines about secrets: a peer tries again at each tick.
const refusalLogPeriod cluster.Millis = 10_000

func (b *Bus) logRefusal(conn net.Conn, err error) {
	for _, cause := range []error{linkauth.ErrNoSecret, linkauth.ErrWrongSecret, linkauth.ErrRefused, linkauth.ErrForged} {
		if !errors.Is(err, cause) || errors.Is(err, net.ErrClosed) {
			continue
		}
		now, last := int64(b.now().Mono), b.refusalLogged.Load()
		if (last == 0 || now-last >= int64(refusalLogPeriod)) && b.refusalLogged.CompareAndSwap(last, now) {
			b.opt.Log.Warn("A link of the cluster bus failed authentication. Check cluster-secret on both nodes", "peer", conn.RemoteAddr().String(), "err", cause)
		}
	}
}

// withOtherSecret returns the links whose secret is none of these. Only the driver calls it.
func (t *linkTable) withOtherSecret(secrets []string) (ids []cluster.LinkID) {
	if !t.admitted.Swap(false) && slices.Equal(secrets, t.secrets) {
		return nil
	}
	t.secrets = secrets
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, l := range t.m {
		l.mu.Lock()
		if l.admitted && !slices.Contains(secrets, l.secret) {
			ids = append(ids, id)
		}
		l.mu.Unlock()
	}
	return ids
}
