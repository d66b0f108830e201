package unshard

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/skeindb/skein/internal/base/disk"
)

// Without its rules, a node would put keys into the wrong slots.
func TestUnreadableRulesStopTheStart(t *testing.T) {
	dir := t.TempDir()
	damaged := filepath.Join(dir, "rules")
	if err := os.WriteFile(damaged, []byte("\x00\x00\x00\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{damaged, dir} {
		if _, err := New(Options{FS: disk.OS{}, Path: path}); err == nil {
			t.Errorf("%s is accepted", path)
		}
	}
}
