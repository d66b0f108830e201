package disk

import (
	"bytes"
	"errors"
	"syscall"
	"testing"
)

// tightDisk takes as many bytes as it has room for.
type tightDisk struct {
	bytes.Buffer
	room int
}

func (d *tightDisk) Write(b []byte) (int, error) {
	n, _ := d.Buffer.Write(b[:min(len(b), d.room)])
	d.room -= n
	if n < len(b) {
		return n, syscall.ENOSPC
	}
	return n, nil
}

func TestWriteGoesOnWhereTheDiskWasFull(t *testing.T) {
	for _, tt := range []struct {
		spare int
		want  string
		err   error
	}{{10, "abcdef", nil}, {1, "abc", syscall.ENOSPC}} {
		d, spare := &tightDisk{room: 2}, tt.spare
		n, err := MakeRoom(func(full error) error {
			if spare == 0 {
				return full
			}
			d.room, spare = spare, 0
			return nil
		}).Write(d, []byte("abcdef"))
		if d.String() != tt.want || n != len(tt.want) || !errors.Is(err, tt.err) {
			t.Errorf("with %d spare bytes, Write = %d, %v, and the disk has %q", tt.spare, n, err, d)
		}
	}
}
