package row

import (
	"bytes"
	"testing"

	"github.com/skeindb/skein/internal/data/ds"
)

// A value of any length, and the field after it, come out of a listpack as they went in.
func TestLoadListpackKeepsEveryLength(t *testing.T) {
	for n := range 301 {
		value := bytes.Repeat([]byte{'v'}, n)
		var lp ds.SliceBuf
		ds.LPInit(&lp)
		ds.LPAppendPair(&lp, []byte("first"), value)
		ds.LPAppendPair(&lp, []byte("second"), []byte("after"))

		d := NewDraft(false)
		d.LoadListpack(lp.B)
		if got := d.Listpack(&d.Row); !bytes.Equal(got, lp.B) {
			t.Errorf("with a value of %d bytes, the listpack %q came back as %q", n, lp.B, got)
		}
		d.Release()
	}
}
