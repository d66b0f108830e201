package backup

import (
	"context"
	"net"
)

// maxSnapshots is how many snapshots are fetched at a time. It bounds the memory of their uploads.
const maxSnapshots = 3

// turns limits the snapshots in progress. Each channel has an element for each of them.
type turns struct {
	all   chan struct{}
	local chan struct{} // of Skein nodes on this machine
}

// newTurns allows one local snapshot for two cores, because it occupies one in the server and one in
// this process. More would hardly end sooner, and the servers' clients would wait for a core.
func newTurns(cores int) turns {
	return turns{make(chan struct{}, maxSnapshots), make(chan struct{}, max(cores/2, 1))}
}

// run waits for a turn, and calls fetch in it.
func (t turns) run(ctx context.Context, local bool, fetch func() error) error {
	limits := []chan struct{}{t.all}
	if local {
		limits = []chan struct{}{t.local, t.all}
	}
	for _, limit := range limits {
		select {
		case limit <- struct{}{}:
			defer func() { <-limit }()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return fetch()
}

// isLocal reports whether both ends of a connection are on this machine.
func isLocal(c net.Conn) bool {
	near, _ := c.LocalAddr().(*net.TCPAddr)
	far, _ := c.RemoteAddr().(*net.TCPAddr)
	return near != nil && far != nil && (far.IP.IsLoopback() || far.IP.Equal(near.IP))
}
