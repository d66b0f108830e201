package restorer

import (
	"testing"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/transfer"
	"github.com/skeindb/skein/skeintest"
)

func TestClearSkipsOnlyAMissingDatabase(t *testing.T) {
	n := skeintest.Server(t)
	to, err := transfer.OpenTarget(t.Context(), client.Login{Dial: client.Dial}, n.Addr(), nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := (&target{Target: to, db: 99, oneDB: true}).flush(nil); err != nil {
		t.Error(err)
	}
	n.Fail("select", "ERR max number of clients reached", 1)
	if err := (&target{Target: to, db: 1, oneDB: true}).flush(nil); err == nil {
		t.Error("a database that could not be selected counts as emptied")
	}
}
