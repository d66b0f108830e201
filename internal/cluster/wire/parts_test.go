package wire

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
)

// FuzzParts sends any bytes in parts. The result is the message that they begin with, or a closed link.
func FuzzParts(f *testing.F) {
	message := Encode(nil, &model.Message{Type: model.TypePublish, Light: true, Pub: &model.Publish{Payload: []byte("text")}})
	f.Add(message, uint8(0))
	f.Add(message, uint8(255))
	f.Add(append(bytes.Clone(message), 0), uint8(255))
	f.Add(message[1:], uint8(5))
	f.Fuzz(func(t *testing.T, data []byte, partSize uint8) {
		size, _ := FrameLen(data)
		var j joiner
		var got []byte
		var err error
		for piece := range slices.Chunk(data, int(partSize)+1) {
			got, err = j.add(AppendPart(nil, piece))
			if got != nil || err != nil {
				break
			}
		}

		switch {
		case err != nil && !errors.Is(err, ErrCloseLink):
			t.Fatalf("got %v, want ErrCloseLink", err)
		case got != nil && (len(got) != size || !bytes.HasPrefix(data, got)):
			t.Fatalf("joined %q from %q", got, data)
		case got == nil && size > 0 && size == len(data):
			t.Fatalf("the message %q was not joined: %v", data, err)
		}
	})
}
