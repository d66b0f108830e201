package keysize

import (
	"slices"

	"github.com/skeindb/skein/internal/base/resp"
)

// Size is what a key takes at its target, in bytes.
type Size struct {
	Memory   int64
	Request  int64 // that brings it
	Unpacked int64 // the passing copy of a long element that arrives compressed
	Piece    int64 // the largest request of an atomic move; only Guess and Worst set it
}

// InPieces returns what arrives at once in an atomic move.
func (s Size) InPieces() Size { return Size{Memory: s.Piece, Request: s.Piece} }

// Max returns the larger of each size.
func (s Size) Max(other Size) Size {
	return Size{max(s.Memory, other.Memory), max(s.Request, other.Request), max(s.Unpacked, other.Unpacked), max(s.Piece, other.Piece)}
}

// UsageCommand asks for the memory of a key. Servers that estimate it look at five elements by default, and so miss a
// long one. Looking at all would block them.
func UsageCommand(key string) []string { return []string{"MEMORY", "USAGE", key, "SAMPLES", "10000"} }

// collections are sent in pieces by an atomic move. Their table or tree takes about so many bytes for each element, and is not sent.
var collections = map[string]struct {
	count                  string
	overhead, peerOverhead int64
}{"list": {"LLEN", 0, 0}, "set": {"SCARD", 12, 48}, "hash": {"HLEN", 12, 64}, "zset": {"ZCARD", 30, 100}}

// A piece is taken to hold so many elements of average size. One that is far longer was a request of that size at the source too.
const pieceElements = 8

// blockTypes have no elements, and are unpacked into their values.
var blockTypes = []string{"string", "MBbloom--", "MBbloomCF", "CMSk-TYPE"}

// Worst returns the Size of a key of which only the memory is known.
func Worst(memory int64) Size { return Size{memory, memory, memory, memory} }

// Guess returns the Size of a large key from its memory at Skein, or at a peer. DUMP would tell, but its copies can kill the source.
// No cheap command shows the longest element, so that may be all of the key.
// If ask returns an error reply or the zero Reply, the result is Worst.
func Guess(key string, memory int64, atPeer bool, ask func(args ...string) resp.Reply) Size {
	kind := ask("TYPE", key).Text()
	if slices.Contains(blockTypes, kind) {
		return Size{Memory: memory, Request: memory, Piece: memory}
	}
	c, ok := collections[kind]
	if !ok {
		return Worst(memory)
	}
	count := ask(c.count, key).Int
	if atPeer {
		memory = max(memory-count*(c.peerOverhead-c.overhead), memory/4)
	}
	elements := max(memory-count*c.overhead, memory/4)
	return Size{Memory: memory, Request: elements, Unpacked: elements, Piece: elements / max(count/pieceElements, 1)}
}
