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
