//go:build !linux

package lifecycle

import (
	"testing"

	"github.com/skeindb/skein/test/proc"
)

func limitFiles(t *testing.T, _ *proc.Node, _ uint64) {
	t.Skip("only Linux can limit the files of a running process")
}
