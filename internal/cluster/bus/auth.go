package bus

import (
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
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
			secured, secret, l.ends, err = linkauth.Accept(conn, secrets)
		} else {
			secured, err = linkauth.Dial(conn, secret, l.ends)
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

// endsOf returns the nodes that a new outbound link is to connect.
func (b *Bus) endsOf(d cluster.Dial) linkauth.Ends {
	ends := linkauth.Ends{From: b.view.Load().Myself().ID}
	if !d.Handshake {
		ends.To = d.Node
	}
	return ends
}

// fitsEnds reports whether a message is from and for the nodes that an accepted link was
// authenticated for. Messages do not name their receiver, so a link that is diverted to another member
// could otherwise hand it a vote. A PING may reach any node: its answer tells the dialer that the
// address has changed hands, and it tells the receiver where the dialer is.
func (l *link) fitsEnds(msg *cluster.Message) bool {
	switch {
	case l.secret == "" || !l.id.Inbound():
		return true
	case !msg.Light && msg.Sender != l.ends.From:
		return false
	}
	to := cluster.NodeID(l.ends.To)
	return to.IsZero() || to == l.bus.view.Load().Myself().ID || msg.Type == cluster.TypePing
}

// refusalLogPeriod is the time between two log lines about secrets: a peer tries again at each tick.
const refusalLogPeriod cluster.Millis = 10_000

// hangups tells a peer that refuses the secret from one whose process is ending. Both close the
// connection during the handshake, but only the first keeps doing so.
type hangups struct {
	mu    sync.Mutex
	since map[string]cluster.Millis // by address
}

// Hangups of one peer are a refusal if they are this far apart.
const minHangupGap, maxHangupGap cluster.Millis = 500, 3000

// repeated notes a hangup, and reports whether the peer has been hanging up for a while.
func (h *hangups) repeated(addr string, now cluster.Millis) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	maps.DeleteFunc(h.since, func(_ string, at cluster.Millis) bool { return now-at > maxHangupGap })
	if at, ok := h.since[addr]; ok {
		return now-at >= minHangupGap
	}
	if h.since == nil {
		h.since = map[string]cluster.Millis{}
	}
	h.since[addr] = now
	return false
}

func (b *Bus) logRefusal(conn net.Conn, err error) {
	for _, cause := range []error{linkauth.ErrNoSecret, linkauth.ErrWrongSecret, linkauth.ErrRefused, linkauth.ErrForged} {
		if !errors.Is(err, cause) || errors.Is(err, net.ErrClosed) {
			continue
		}
		if cause == linkauth.ErrRefused && !b.hangups.repeated(conn.RemoteAddr().String(), b.now().Mono) {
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
