package byslot

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/data/rdb"
)

// A target holds a request up to four times, and cannot evict while that runs. So a few large ones get a full node
// killed in a container, and a large collection goes to a Skein as many small commands instead. They are made while
// they are sent, because that takes several times as long as a payload, and is done without the slot's lock.

const largePayload = 2 << 20

// exactInCommands are the kinds of collections of which commands lose nothing but the key's use.
var exactInCommands = []rdb.Kind{rdb.KindList, rdb.KindSet, rdb.KindZSet, rdb.KindHash}

func goesInPieces(payload []byte) bool {
	return len(payload) >= largePayload && slices.Contains(exactInCommands, rdb.Type(payload[0]).Kind())
}

// dumped is a key with its value as a payload.
type dumped struct {
	key, payload []byte
	expireAtMs   int64
	codec        rdb.Codec
}

// eachCommand calls fn with the commands that create the key.
func (d dumped) eachCommand(fn func(args ...[]byte)) {
	v, err := rdb.OpenDump(new(rdb.Reader), d.payload)
	if err != nil {
		panic(fmt.Sprintf("byslot: a payload that this node has written: %v", err))
	}
	rdb.EachCommand(d.codec, d.key, v, fn)
	if d.expireAtMs != 0 {
		fn([]byte("PEXPIREAT"), d.key, strconv.AppendInt(nil, d.expireAtMs, 10))
	}
}

// largeRecord is a key that is sent in pieces, at some position among the other records.
type largeRecord struct {
	dumped
	at int
}

// sendInOrder passes records, with the large ones among them, to send until that fails. send may append to its argument.
// between is called between pieces.
func sendInOrder(recs []byte, large []largeRecord, send func([]byte) bool, between func()) bool {
	ok, sent := true, 0
	for i, r := range large {
		piece := slices.Clone(recs[sent:r.at])
		r.eachCommand(func(args ...[]byte) {
			piece = resp.AppendCommand(piece, args...)
			if len(piece) >= markEvery {
				ok, piece = ok && send(piece), piece[:0]
				between()
			}
		})
		if !ok || (len(piece) > 0 && !send(piece)) {
			return false
		}
		sent, large[i] = r.at, largeRecord{}
	}
	return sent == len(recs) || send(recs[sent:])
}
