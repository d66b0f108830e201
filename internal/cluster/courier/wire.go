package courier

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/command/pubsub"
)

// A batch is CLUSTER DELIVER <node ID> <header> <piece of the body>..., and its answer is a header. Numbers and flags are
// varints, and a text follows its length.
//
//	header     session, batch, gaps, skipped, leaving, serves
//	body       whole, the counts as one text, and then the messages
//	count      kind, name, all subscribers, those at the proxy port
//	message    whether it is for a shard channel, channel, text

// header is the state of the queue from one node to another.
type header struct {
	session string // is new when the sender starts to keep the queue
	batch   uint64 // the number of the last one
	gaps    uint64 // rises when messages are dropped
	skipped bool   // some message was not queued, because no subscriber was known
	leaving bool   // the sender stops
	serves  bool   // it has slots, and so causes keyspace events
}

// pieceSize is below the least proto-max-bulk-len.
const pieceSize = 512 << 10

var errMalformed = errors.New("the batch is malformed")

func appendText[T string | []byte](b []byte, text T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(text))), text...)
}

func appendFlag(b []byte, set bool) []byte {
	if set {
		return append(b, 1)
	}
	return append(b, 0)
}

func appendCount(b []byte, kind pubsub.Kind, name string, n count) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(appendText(append(b, byte(kind)), name), uint64(n.all)), uint64(n.proxied))
}

func appendMessage(b []byte, m *pubsub.Message) []byte {
	return appendText(appendText(appendFlag(b, m.Shard), m.Channel), m.Text)
}

func (h header) String() string {
	b := binary.AppendUvarint(binary.AppendUvarint(appendText(nil, h.session), h.batch), h.gaps)
	return string(appendFlag(appendFlag(appendFlag(b, h.skipped), h.leaving), h.serves))
}

func encode(from model.NodeID, h header, b batch) []string {
	args := []string{"CLUSTER", "DELIVER", from.String(), h.String()}
	for _, part := range [][]byte{appendText(appendFlag(nil, b.whole), b.counts), b.messages} {
		for piece := range slices.Chunk(part, pieceSize) {
			args = append(args, string(piece))
		}
	}
	return args
}

// reader returns zero values after an error.
type reader struct {
	rest []byte
	err  error
}

func (r *reader) number() uint64 {
	n, size := binary.Uvarint(r.rest)
	if size <= 0 {
		*r = reader{err: errMalformed}
		return 0
	}
	r.rest = r.rest[size:]
	return n
}

func (r *reader) text() (text []byte) {
	if n := r.number(); n > uint64(len(r.rest)) {
		*r = reader{err: errMalformed}
	} else {
		text, r.rest = r.rest[:n], r.rest[n:]
	}
	return text
}

func parseHeader(b []byte) (header, error) {
	r := reader{rest: b}
	h := header{string(r.text()), r.number(), r.number(), r.number() != 0, r.number() != 0, r.number() != 0}
	return h, r.err
}

// decode reads the arguments after DELIVER, of which there are at least two.
func decode(args [][]byte) (from model.NodeID, h header, b batch, err error) {
	from, _ = model.ParseID(string(args[0]))
	h, err = parseHeader(args[1])
	r := reader{rest: bytes.Join(args[2:], nil)}
	b = batch{whole: r.number() != 0, counts: r.text()}
	b.messages = r.rest
	return from, h, b, errors.Join(err, r.err)
}

func eachCount(b []byte, visit func(pubsub.Kind, string, count)) error {
	for r := (reader{rest: b}); len(r.rest) > 0; {
		kind, name, n := r.number(), r.text(), count{int(uint32(r.number())), int(uint32(r.number()))}
		if r.err != nil || kind >= uint64(pubsub.Kinds) {
			return errMalformed
		}
		visit(pubsub.Kind(kind), string(name), n)
	}
	return nil
}

func eachMessage(b []byte, visit func(shard bool, channel, text []byte)) error {
	for r := (reader{rest: b}); len(r.rest) > 0; {
		shard, channel, text := r.number() != 0, r.text(), r.text()
		if r.err != nil {
			return r.err
		}
		visit(shard, channel, text)
	}
	return nil
}
