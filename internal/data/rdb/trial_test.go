package rdb

import "testing"

func TestCompressionPausesWhileItGainsNothing(t *testing.T) {
	const size, records = 1000, 20 * trialEvery / 1000
	var trial compressionTrial
	buf := make([]byte, size+1)
	for _, packed := range []int{size / 2, size, size * 9 / 10} {
		compressed := 0
		for range records {
			last := 0
			out := trial.append(buf[:1], func(dst []byte, compress bool) []byte {
				if last = size; compress {
					last, compressed = packed, compressed+1
				}
				return dst[:len(dst)+last]
			})
			if len(out) != 1+last {
				t.Fatalf("a record of %d bytes has added %d", last, len(out)-1)
			}
		}
		if share := 100 * compressed / records; packed < size && share < 90 || packed == size && share > 10 {
			t.Errorf("records that shrink from %d to %d bytes: %d %% were compressed", size, packed, share)
		}
	}
}
