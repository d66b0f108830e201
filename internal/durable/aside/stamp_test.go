package aside

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/durable/aof"
	"github.com/skeindb/skein/internal/durable/provenance"
)

// Release 0.4.0 stamps only the manifest of an append-only file.
func TestStampOfRelease040(t *testing.T) {
	const stamp = `{"keys":0,"manifest":{"size":88,"sum":789225066,"mtime":1798614589439285187}}`
	const manifest = "file appendonly.aof.1.base.rdb seq 1 type b\nfile appendonly.aof.1.incr.aof seq 1 type i\n"
	for content, restored := range map[string]bool{manifest: false, manifest + "file appendonly.aof.2.incr.aof seq 2 type i\n": true} {
		dir := t.TempDir()
		t.Chdir(dir)
		cfg := config.New() // it takes the working directory, and has appendonly off, as after an early CONFIG SET
		for name, text := range map[string]string{"dump.rdb.stamp": stamp, "base": "", "manifest": content} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		k := New(Options{Config: cfg, FS: disk.OS{}})
		k.Open(aof.Files{Dir: dir, Names: []string{"base", "manifest"}}, true)
		if (k.found == provenance.Replaced) != restored || k.found == provenance.AsLeft {
			t.Errorf("with the manifest %q: the stamps show %d", content, k.found)
		}
	}
}
