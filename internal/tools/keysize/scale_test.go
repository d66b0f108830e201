package keysize

import (
	"fmt"
	"testing"

	"github.com/skeindb/skein/internal/data/rdb"
)

func TestScaleCountsSharedNamesOnce(t *testing.T) {
	const fields, nameBytes = 10, 20
	body := rdb.AppendLen(nil, fields)
	for i := range fields {
		body = rdb.AppendInt(rdb.AppendString(body, fmt.Appendf(nil, "%*d", nameBytes, i), false), 1)
	}
	for _, unpacked := range []bool{false, true} {
		s, err := NewScale(nil)
		if err != nil {
			t.Fatal(err)
		}
		s.Unpacked = unpacked
		for i := range 3 {
			_, size, err := s.Measure([]byte("k"), rdb.AppendPayload(nil, rdb.TypeHash, body), 0)
			if withNames := size > fields*nameBytes; err != nil || withNames != (unpacked || i == 0) || size > 2*fields*nameBytes {
				t.Errorf("unpacked %v: hash %d takes %d bytes (error: %v)", unpacked, i, size, err)
			}
		}
		s.Close()
	}
}

func TestLongestElement(t *testing.T) {
	s, err := NewScale(nil)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	body := rdb.AppendLen(nil, 3)
	for i, size := range []int{10, rdb.LongString, 100} {
		body = rdb.AppendString(rdb.AppendString(body, fmt.Append(nil, "f", i), false), make([]byte, size), true)
	}
	if got := s.LongestElement(rdb.AppendPayload(nil, rdb.TypeHash, body)); got != rdb.LongString+2 {
		t.Errorf("got %d bytes", got)
	}
}
