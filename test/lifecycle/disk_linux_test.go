package lifecycle

import (
	"testing"

	"golang.org/x/sys/unix"

	"github.com/skeindb/skein/test/proc"
)

// limitFiles makes a node's writes fail beyond a size of file. Unlike a small file system, this
// needs no privileges. The error is EFBIG, and the node's log is affected too.
func limitFiles(t *testing.T, n *proc.Node, bytes uint64) {
	var limit unix.Rlimit
	if err := unix.Prlimit(n.PID(), unix.RLIMIT_FSIZE, nil, &limit); err != nil {
		t.Fatal(err)
	}
	limit.Cur = min(bytes, limit.Max)
	if err := unix.Prlimit(n.PID(), unix.RLIMIT_FSIZE, &limit, nil); err != nil {
		t.Fatal(err)
	}
}
