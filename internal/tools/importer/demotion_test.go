package importer

import (
	"fmt"
	"strings"
	"testing"

	"github.com/skeindb/skein/skeintest"
)

// Pausing a former primary stops no writes, so the import must go on from its successor or fail.
func TestOriginIsDemotedBeforeTheHandOver(t *testing.T) {
	t.Parallel()
	origin, target := servers(t)
	successor := skeintest.Server(t)
	do(t, origin, "SET a 1")
	do(t, successor, "MSET a 2 b 2; ACL SETUSER default -psync -sync") // so the origin keeps its old data
	out, err := importWith(func() {
		do(t, origin, "REPLICAOF "+strings.Replace(successor.Addr(), ":", " ", 1))
	}, "--no-replication", origin.Addr(), target.Addr())
	wantText(t, fmt.Sprint(out, err), "no longer a primary")
	if got := do(t, target, "GET a"); err == nil && got != "2" {
		t.Errorf("the import succeeds with the old value %q", got)
	}
}
