package countmin

import (
	"bytes"
	"testing"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/types/module/moduletest"
)

func FuzzDecode(f *testing.F) {
	moduletest.FuzzDecode(f, Type{}, []string{"CMS.INCRBY k a 7", "CMS.MERGE k 2 k k WEIGHTS 3 -1", "CMS.QUERY k a"},
		moduletest.Dump(f, Type{}, "CMS.INITBYDIM k 3 2"))
}

func TestDefaultCellSizeIsLoggedAsOlderServersKnowIt(t *testing.T) {
	k := moduletest.New(t, Type{})
	k.Line("CMS.INITBYDIM k 3 2 CELL_SIZE 4")
	if want := resp.AppendCommandStrings(nil, "CMS.INITBYDIM", "k", "3", "2"); !k.NoVerbatim || !bytes.Equal(k.Effects, want) {
		t.Errorf("the log has %q, want only %q", k.Effects, want)
	}
}
