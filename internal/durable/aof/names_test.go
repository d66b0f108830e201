package aof_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/testkit/labtest"
)

// A file system may make changes to a directory durable in any order. So when a manifest is
// put in place, no base or increment may have got its name since the directory was last synced.
func TestNamesAreDurableBeforeTheManifest(t *testing.T) {
	f := labtest.NewDisk()
	unsynced, manifests := "", 0
	f.Fail(func(op, path string) error {
		switch name := filepath.Base(path); {
		case op == "syncdir" && name == "appendonlydir":
			unsynced = ""
		case op == "rename" && strings.HasSuffix(name, ".manifest"):
			if manifests++; unsynced != "" {
				t.Errorf("manifest %d is put in place before %q is durable", manifests, unsynced)
			}
		case op == "rename", op == "open" && !strings.HasPrefix(name, "temp-"):
			unsynced = op + " " + name
		}
		return nil
	})
	l := newLab(t, f, "data", nil).open()
	l.rewrite()
	l.aof.SwitchOff()
	if err := l.aof.SwitchOn(); err != nil {
		t.Fatal(err)
	}
	l.stop()
	if manifests < 5 {
		t.Errorf("only %d manifests were written", manifests)
	}
}
