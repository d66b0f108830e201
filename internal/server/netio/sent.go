package netio

import "github.com/skeindb/skein/internal/base/progress"

// OutputMark returns a value that changes whenever output moves towards the client, also within one long reply.
// open is false once no more can be sent.
func (c *Conn) OutputMark() (mark progress.Mark, open bool) {
	mark.Transfers = c.sends.Load() + c.partSent.Load()
	if c.sock == nil {
		mark.Queued = progress.Queued(c.raw)
	} else {
		c.control(func(fd int) { mark.Queued = progress.QueuedInSocket(fd) })
	}
	return mark, !c.closed.Load()
}
