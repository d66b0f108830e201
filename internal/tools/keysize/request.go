package keysize

import "github.com/skeindb/skein/internal/base/resp"

// Size is what a key takes at its target, in bytes.
type Size struct {
	Memory   int64
	Request  int64 // that brings it
	Unpacked int64 // the passing copy of a long element that arrives compressed
}

// Max returns the larger of each size.
func (s Size) Max(other Size) Size {
	return Size{max(s.Memory, other.Memory), max(s.Request, other.Request), max(s.Unpacked, other.Unpacked)}
}

// indexedTypes have a table or a tree, which takes about so many bytes for each element and is not sent.
var indexedTypes = map[string]struct {
	count    string
	overhead int64
}{"set": {"SCARD", 12}, "hash": {"HLEN", 12}, "zset": {"ZCARD", 30}}

// Guess returns the Size of a large key from its memory. DUMP would tell, but its copies can kill the source.
// If ask returns an error reply or the zero Reply, the request is as large as the memory.
func Guess(key string, memory int64, ask func(args ...string) resp.Reply) Size {
	indexed, ok := indexedTypes[ask("TYPE", key).Text()]
	if !ok {
		return Size{Memory: memory, Request: memory}
	}
	return Size{Memory: memory, Request: max(memory-ask(indexed.count, key).Int*indexed.overhead, memory/4)}
}
