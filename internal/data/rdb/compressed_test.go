package rdb

import (
	"bytes"
	"io"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"github.com/skeindb/skein/internal/data/store"
)

// compressedFile returns a file of so many keys, compressed as Valkey does it: only the frame has a checksum.
func compressedFile(t *testing.T, codec byte, keys int) []byte {
	file := bytes.NewBuffer([]byte{'V', 'C', 'S', 1, codec, 0, 1})
	var frame io.WriteCloser = lz4.NewWriter(file)
	if codec == codecZstd {
		frame, _ = zstd.NewWriter(file) // it fails only for bad options
	}

	w, rnd := NewWriter(frame, WriterOptions{Version: MaxValkeyVersion}), rand.New(rand.NewPCG(1, 2))
	for i := range keys {
		value := strconv.AppendUint([]byte("value"), rnd.Uint64(), 36)
		w.Key(&Key{Name: []byte("key" + strconv.Itoa(i)), IdleSec: NoIdle, Freq: NoFreq}, TypeString, AppendString(nil, value, false))
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	if err := frame.Close(); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

func TestFileThatIsCompressedAsAWholeLoadsOnlyIfItIsIntact(t *testing.T) {
	const keys = 20000 // several blocks of a load
	load := func(file []byte) (LoadStats, error) {
		return Load(NewReader(bytes.NewReader(file)), newStore(t), &LoadOptions{Limits: store.DefaultLimits()})
	}
	for _, codec := range []byte{codecLZ4, codecZstd} {
		file := compressedFile(t, codec, keys)
		if s, err := load(file); err != nil || s.Keys != keys || s.Bytes != int64(len(file)) {
			t.Errorf("codec %d: %d keys in %d of %d bytes, %v", codec, s.Keys, s.Bytes, len(file), err)
		}

		for _, at := range []int{len(file) / 2, len(file) - 1} {
			damaged := bytes.Clone(file)
			damaged[at] ^= 1
			if _, err := load(damaged); err == nil {
				t.Errorf("codec %d: a changed byte at %d of %d is not noticed", codec, at, len(file))
			}
			if _, err := load(file[:at]); err == nil {
				t.Errorf("codec %d: a file of %d instead of %d bytes is loaded", codec, at, len(file))
			}
		}
	}
}
