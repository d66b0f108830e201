package rdb

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/data/store"
)

// The records are put together here; no Redis 8.12 has written them.
func TestVersion17IsReadOrRefusedByKey(t *testing.T) {
	for _, tt := range []struct {
		version int
		start   string // of the record, up to the key
		want    error
	}{
		{17, "\x00", nil},
		{17, "\x21", errRoaring},
		{17, "\x24", ErrCorrupt},
		{15, "\x21", ErrCorrupt},
	} {
		file := ended(append(AppendHeader(nil, tt.version), tt.start+"\x04mine\x01v"...))
		s, err := Load(NewReader(bytes.NewReader(file)), newStore(t), &LoadOptions{Limits: store.DefaultLimits()})
		if !errors.Is(err, tt.want) || (err == nil && s.Keys != 1) {
			t.Errorf("file %q: %d keys, %v, want %v", tt.start, s.Keys, err, tt.want)
		}
		if err != nil && (!errors.Is(err, ErrType) || !strings.Contains(err.Error(), `key "mine"`)) {
			t.Errorf("file %q: %v, want an ErrType that names the key", tt.start, err)
		}

		_, err = OpenDump(new(Reader), appendDumpFooter([]byte(tt.start+"\x01v"), 0, uint16(tt.version)))
		if !errors.Is(err, tt.want) {
			t.Errorf("payload %q: %v, want %v", tt.start, err, tt.want)
		}
	}
}
