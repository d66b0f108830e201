package aside

import (
	"os"
	"syscall"
	"testing"

	"github.com/skeindb/skein/internal/base/disk"
)

// The copy begins as a hard link to the RDB file. If that file then stays, restoring a backup with cp would overwrite both.
func TestCopyIsAFileOfItsOwnAfterAFailedSave(t *testing.T) {
	n := newNode(t, 0, 0)
	n.Set("dir", t.TempDir())
	n.k.o.FS = disk.OS{}
	overwrite := func(content string) {
		if err := os.WriteFile(n.k.rdbPath(), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	overwrite("a file that the node has not loaded")
	if err := n.k.SaveCut()(func() error { return syscall.EIO }); err != syscall.EIO {
		t.Fatalf("the save returns %v", err)
	}
	overwrite("a backup")
	if got, err := os.ReadFile(n.k.rdbPath() + suffix); string(got) != "a file that the node has not loaded" {
		t.Errorf("the copy has %q; error %v", got, err)
	}
}
