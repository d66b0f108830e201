package bus

import "github.com/skeindb/skein/internal/cluster/wire"

// writeBytes is how much of the published messages a link writes at a time, and leaves unsent in the
// kernel. A ping or a vote waits for no more than that.
const writeBytes = 8 << 10

// outbox holds the unsent messages of a link. Those of the protocol pass the published ones, so that a
// link which clients have filled does not make its node look dead.
type outbox struct {
	urgent    [][]byte
	published [][]byte
	begun     int  // bytes of published[0] that have been taken
	inParts   bool // published[0] goes in parts, so other messages may come between them
}

func (o *outbox) len() int { return len(o.urgent) + len(o.published) }

// take appends the next write to dst, and returns how many bytes of messages it has. peerJoins says
// that the peer reads parts.
func (o *outbox) take(dst []byte, peerJoins bool) (_ []byte, taken int) {
	if o.begun == 0 || o.inParts {
		for len(o.urgent) > 0 && taken < writeBytes {
			dst = append(dst, o.urgent[0]...)
			taken += len(o.urgent[0])
			o.urgent = dropFirst(o.urgent)
		}
	}

	for len(o.published) > 0 && taken < writeBytes {
		message := o.published[0]
		if o.begun == 0 {
			if len(o.urgent) > 0 {
				break
			}
			o.inParts = peerJoins && len(message) > writeBytes
		}

		piece := message[o.begun:min(o.begun+writeBytes, len(message))]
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
