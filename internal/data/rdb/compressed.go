package rdb

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// Valkey 9.2 can compress a file as a whole. The RDB inside has no checksum, but the frame has one:
//
//	| "VCS" | version 1 | codec u8 | flags 0 | content 1: RDB | frame
//	0       3           4          5         6                7
const (
	magicCompressed = "VCS"
	envelopeLen     = 7

	codecLZ4  = 1
	codecZstd = 2

	maxZstdWindow = 128 << 20 // that of zstd's highest level
)

// countingReader counts the bytes of a compressed file.
type countingReader struct {
	io.Reader
	n int64
}

func (c *countingReader) Read(p []byte) (int, error) {
	n, err := c.Reader.Read(p)
	c.n += int64(n)
	return n, err
}

// decompress makes r read the content of the compressed file whose first bytes are in its window.
func (r *Reader) decompress() {
	s := &r.s
	read := bytes.Clone(s.buf[:s.w])
	s.r = 0
	if s.src == nil {
		s.fail(fmt.Errorf("%w: Valkey has compressed the file as a whole, so its parts cannot be read one by one", ErrVersion))
		return
	}

	s.w = 0
	r.compressed = &countingReader{io.MultiReader(bytes.NewReader(read[envelopeLen:]), s.src), envelopeLen}
	var err error
	switch envelope := string(read[len(magicCompressed):envelopeLen]); envelope {
	case string([]byte{1, codecLZ4, 0, 1}):
		s.src = lz4.NewReader(r.compressed)
	case string([]byte{1, codecZstd, 0, 1}):
		s.src, err = zstd.NewReader(r.compressed, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxZstdWindow)) // it starts no goroutine
	default:
		err = fmt.Errorf("%w: Valkey has compressed the file in an unknown way (%x)", ErrVersion, envelope)
	}
	if err != nil {
		s.fail(err)
	}
}

// endFrame reads the rest of a compressed file, which verifies its checksum.
func (r *Reader) endFrame() {
	s := &r.s
	if s.err != nil {
		return
	}
	switch _, err := io.ReadFull(s.src, make([]byte, 1)); {
	case err == nil || s.r < s.w:
		s.corrupt("the compressed data goes on after the end of the RDB")
	case !errors.Is(err, io.EOF):
		s.fail(fmt.Errorf("%w: %w", ErrChecksum, err))
	}
}
