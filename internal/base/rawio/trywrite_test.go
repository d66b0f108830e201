package rawio

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"
)

// records writes in several pieces, as TLS does.
type records struct{ to io.Writer }

func (r records) Write(b []byte) (int, error) {
	for piece := range slices.Chunk(b, 1000) {
		if _, err := r.to.Write(piece); err != nil {
			return 0, err
		}
	}
	return len(b), nil
}

func TestTryWriteToAPeerThatDoesNotRead(t *testing.T) {
	for _, last := range []string{"", "after the rest"} {
		from, to := pair(t)
		var want []byte
		for i := 0; from.Ready(MaxTry); i++ {
			b := bytes.Repeat([]byte{byte(i), byte(i >> 8), '.'}, MaxTry/3)
			want = append(want, b...)
			if n, err := from.TryWrite(records{from}, b); n != len(b) || err != nil {
				t.Fatal(n, err)
			}
			clear(b)
		}
		sent := make(chan error, 1)
		go func() {
			var err error
			if last == "" {
				from.Flush()
			} else {
				_, err = from.Write([]byte(last))
			}
			sent <- errors.Join(err, from.Close())
		}()
		got, err := io.ReadAll(to)
		if err = errors.Join(err, <-sent); err != nil || string(got) != string(want)+last {
			t.Errorf("%d of %d bytes, %v", len(got), len(want)+len(last), err)
		}
	}
}
