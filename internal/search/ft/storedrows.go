package ft

import (
	"encoding/binary"

	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/search/aggregate"
	"github.com/skeindb/skein/internal/search/merge"
)

// storedRows are the rows of a cursor. They are in the heap of the data, so that they count in used_memory.
type storedRows struct {
	ref    mem.Ref
	bytes  int64
	unread []byte // a view of ref; each row follows its length
}

// encodeRows stops once it has more than room bytes.
func encodeRows(from, to int, rowAt func(int) []aggregate.Pair, room int64) (b []byte) {
	for i := from; i < to && int64(len(b)) <= room; i++ {
		pairs := merge.Pairs(rowAt(i))
		row := merge.Encode(&pairs)
		b = append(binary.AppendUvarint(b, uint64(len(row))), row...)
	}
	return b
}

// storeRows copies encoded rows, unless the heap is full.
func storeRows(h *mem.Heap, b []byte) (s storedRows, ok bool) {
	if s.bytes = int64(len(b)); !h.ClaimWithin(s.bytes, mem.Growing, 0) {
		return s, false
	}
	defer h.Unclaim(s.bytes)
	s.ref = h.Alloc(0, len(b), mem.Other)
	s.unread = h.At(s.ref, len(b))
	copy(s.unread, b)
	return s, true
}

func (s *storedRows) next(count int) (rows [][]aggregate.Pair) {
	for len(rows) < count && len(s.unread) > 0 {
		size, n := binary.Uvarint(s.unread)
		var row merge.Pairs
		if merge.Decode(s.unread[n:][:size], &row) != nil {
			panic("ft: a stored row of a cursor is damaged")
		}
		rows, s.unread = append(rows, row), s.unread[n:][size:]
	}
	return rows
}

func (s *storedRows) free(h *mem.Heap) { h.Free(0, s.ref, mem.Other) }
