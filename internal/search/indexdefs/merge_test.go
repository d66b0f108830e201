package indexdefs

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/skeindb/skein/internal/search/schema"
)

func TestLogHasOnlyTheSynonymsThatWereAdded(t *testing.T) {
	primary, _ := Set{}.Replay(0, schema.Bytes("FT.CREATE", "i", "SCHEMA", "t", "TEXT"))
	replica := primary
	for i := range 200 {
		next, _ := primary.Replay(0, schema.Bytes("FT.SYNUPDATE", "i", fmt.Sprint("g", i%3), fmt.Sprint("term", i)))
		logged := primary.MergeArgs(primary.Lacks(next), nil)
		primary = next
		var err error
		if replica, err = replica.Replay(0, logged); err != nil || !bytes.Equal(replica.Encode(), primary.Encode()) || len(bytes.Join(logged, nil)) > 300 {
			t.Fatalf("%q gives %q, %v, want %q", logged, replica.Encode(), err, primary.Encode())
		}
	}
}
