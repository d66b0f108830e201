package fanout

import (
	"bytes"
	"testing"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
)

// An answer that is accepted has only keys of the slots that were asked for.
func FuzzParseAnswer(f *testing.F) {
	asked := new(model.SlotSet)
	asked.Add(int(hashslot.Slot([]byte("k"))))
	f.Add(append(resp.AppendBulk([]byte("*3\r\n"), asked[:]), "*2\r\n:7629\r\n+0123456789012345678901234567890123456789\r\n*2\r\n+k\r\n+data\r\n"...))
	f.Fuzz(func(t *testing.T, b []byte) {
		reply, _ := resp.NewReader(bytes.NewReader(b)).Next()
		if a, err := parseAnswer(&reply, asked, hashslot.Slot); err == nil {
			for _, found := range a.found {
				if !asked.Has(int(hashslot.Slot(found.Key))) {
					t.Errorf("the key %q was accepted", found.Key)
				}
			}
		}
	})
}
