package bus

import (
	"time"

	"github.com/skeindb/skein/internal/cluster/wire"
)

const (
	// writeBytes is how much of the published messages a slow link writes at a time, and leaves unsent in
	// the kernel. A ping or a vote waits for that.
	writeBytes = 8 << 10
	// While writes take less than quickWrite, their size doubles up to maxWriteBytes, which saves system calls.
	maxWriteBytes = 256 << 10
	quickWrite    = 20 * time.Millisecond
)

// nextWriteSize returns the limit for the write after one of so many bytes.
func nextWriteSize(written int, took time.Duration) int {
	if took >= quickWrite {
		return writeBytes
	}
	return min(max(2*written, writeBytes), maxWriteBytes)
}

// outbox holds the unsent messages of a link. Those of the protocol pass the published ones, so that a
// link which clients have filled does not make its node look dead.
type outbox struct {
	urgent    [][]byte
	published [][]byte
	begun     int  // bytes of published[0] that have been taken
	inParts   bool // published[0] goes in parts, so other messages may come between them
}

func (o *outbox) len() int { return len(o.urgent) + len(o.published) }

// take appends about limit bytes to dst, and returns how many bytes of messages it has. peerJoins says
// that the peer reads parts.
func (o *outbox) take(dst []byte, limit int, peerJoins bool) (_ []byte, taken int) {
	if o.begun == 0 || o.inParts {
		for len(o.urgent) > 0 && taken < limit {
			dst = append(dst, o.urgent[0]...)
			taken += len(o.urgent[0])
			o.urgent = dropFirst(o.urgent)
		}
	}

	for len(o.published) > 0 && taken < limit {
		message := o.published[0]
		if o.begun == 0 {
			if len(o.urgent) > 0 {
				break
			}
			o.inParts = peerJoins && len(message) > limit
		}

		piece := message[o.begun:min(o.begun+limit, len(message))]
		if o.inParts {
			dst = wire.AppendPart(dst, piece)
		} else {
			dst = append(dst, piece...)
		}
		taken += len(piece)
		o.begun += len(piece)
		if o.begun == len(message) {
			o.published, o.begun = dropFirst(o.published), 0
		}
	}
	return dst, taken
}

// dropFirst removes the first message of a queue, and lets its memory go.
func dropFirst(queue [][]byte) [][]byte {
	queue[0] = nil
	if len(queue) == 1 {
		return nil
	}
	return queue[1:]
}
