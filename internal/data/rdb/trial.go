package rdb

// LZF takes most of a snapshot's time, also on values that it cannot shrink, and writers wait for it. So a
// large snapshot tries now and then what compression gains, and goes without while that is next to nothing.
const (
	trialEvery = 16 << 20  // bytes of output; a smaller snapshot is always compressed
	trialBytes = 256 << 10 // that are encoded both ways
)

// compressionTrial decides that. The zero value compresses.
type compressionTrial struct {
	since         int // bytes since the last trial
	plain, packed int // of the present trial
	useless       bool
}

// append appends one record, which encode makes with or without compression.
func (t *compressionTrial) append(dst []byte, encode func(dst []byte, compress bool) []byte) []byte {
	start := len(dst)
	if t.since < trialEvery {
		dst = encode(dst, !t.useless)
		t.since += len(dst) - start
		return dst
	}
	dst = encode(dst, false)
	t.plain += len(dst) - start
	dst = encode(dst[:start], true)
	if t.packed += len(dst) - start; t.plain >= trialBytes {
		*t = compressionTrial{useless: t.packed > t.plain-t.plain/50}
	}
	return dst
}
