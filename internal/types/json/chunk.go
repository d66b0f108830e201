package json

import (
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
)

const (
	maxFlat    = 4 << 10        // a longer document is cut into chunks
	chunkBytes = 2 << 10        // the usual length of a chunk
	longBytes  = 2 * chunkBytes // a longer string gets a chunk of its own
)

// chunk is a part of a document's text. Each but the last ends with a comma between two values, so no
// name or scalar is split, and a name is in the chunk in which its value begins.
type chunk struct {
	ref mem.Ref
	// container identifies the innermost array or object that is open throughout the chunk. Its members
	// have the depth low.
	container uint64
	summary
	stored          uint32 // bytes in ref; fewer than length if it has packed numbers (pack.go)
	names           uint32 // of the container's members; they are in the index (names.go)
	depth, endDepth uint16
	long            longString
	links
}

// summary describes a range of text. The depth of a position is the number of arrays and objects that are open
// there. A scan of a container can skip a range whose least depth is not below that of the container's members.
type summary struct {
	length uint32
	commas uint32 // at the depth low
	low    uint16 // the least depth anywhere in the range
}

// longString describes a string value of more than longBytes, so that commands need not scan it.
type longString struct {
	start, end uint32 // in its chunk, with the quotes; end is 0 if the chunk has no such string
	bytes      uint32 // of its content
}

// plus returns the summary of two ranges together.
func (s summary) plus(t summary) summary {
	switch {
	case t.length == 0:
	case s.length == 0 || t.low < s.low:
		s.low, s.commas = t.low, t.commas
	case t.low == s.low:
		s.commas += t.commas
	}
	s.length += t.length
	return s
}

// skips reports whether a scan for some more commas at a depth can skip the range, and if so counts them down.
func (s summary) skips(level int, commas *int) bool {
	if int(s.low) == level && int(s.commas) < *commas {
		*commas -= int(s.commas)
		return true
	}
	return int(s.low) > level
}

// text returns the text of c, which the caller must not change.
func (c *chunk) text(a ds.Arena) []byte {
	stored := a.At(c.ref, int(c.stored))
	if c.stored < c.length {
		return unpack(make([]byte, 0, c.length), stored)
	}
	return stored
}

// cut makes c describe the first chunk of text, which begins at the given depth. It appends the hashes of c's names.
func (c *chunk) cut(hashes []uint32, text []byte, depth int) []uint32 {
	if len(text) < chunkBytes*3/2 {
		return c.summarise(hashes, text, depth, len(text))
	}
	return c.summarise(hashes, text, depth, chunkBytes)
}

// summarise is cut for a chunk that ends with the first comma from position limit on, or before a long string.
func (c *chunk) summarise(hashes []uint32, text []byte, depth, limit int) []uint32 {
	*c = chunk{depth: uint16(depth), summary: summary{low: uint16(depth), length: uint32(len(text))}}
	first, comma := len(hashes), 0
scan:
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '"':
			end := stringEnd(text, i)
			switch isName, isLong := end < len(text) && text[end] == ':', end-i > longBytes; {
			case isLong && comma > 0:
				return c.summarise(hashes[:first], text, int(c.depth), comma)
			case isName && depth == int(c.low):
				hashes = append(hashes, uint32(ds.Hash(text[i:end])))
			case isLong && !isName:
				c.long = longString{uint32(i), uint32(end), uint32(contentBytes(text[i+1 : end-1]))}
			}
			i = end - 1
		case '[', '{':
			depth++
		case ']', '}':
			if depth--; depth < int(c.low) {
				c.low, c.commas, hashes = uint16(depth), 0, hashes[:first]
			}
		case ',':
			if comma = i; depth == int(c.low) {
				c.commas++
			}
			if i >= limit {
				c.length = uint32(i + 1)
				break scan
			}
		}
	}
	c.endDepth, c.names = uint16(depth), uint32(len(hashes)-first)
	return hashes
}
