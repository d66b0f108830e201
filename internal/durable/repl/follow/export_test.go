package follow

import (
	"bufio"
	"io"

	"github.com/skeindb/skein/internal/durable/role"
)

// The fuzz targets need the commands of package repl, so they are outside this package.

var ErrClosed = errClosed

// DropData empties the data set.
func (r *Replica) DropData() { r.dropData(new(r.node.Settings())) }

// Once makes one link on the caller's goroutine, and reports whether its stream was up.
func (r *Replica) Once(o Order) (wasUp bool) { return r.unstarted(o).once() }

// Stream applies what conn has, as if the handshake were over.
func (r *Replica) Stream(conn io.ReadWriteCloser) error {
	l := &link{f: r.unstarted(Order{}), r: r, conn: conn, down: make(chan struct{})}
	l.br = bufio.NewReaderSize(heard{l}, streamBuffer)
	return l.stream()
}

func (r *Replica) unstarted(o Order) *Follower {
	f := newFollower(r, role.Address{Host: "127.0.0.1", Port: 1}, o)
	f.link.Store(uint64(r.role.Follow(f.primary)))
	return f
}
