package persist_test

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/testkit/labtest"
)

func TestOnlyAWholeLoadedSnapshotReplacesTheRDBFile(t *testing.T) {
	f := labtest.NewDisk()
	n := start(t, f)
	n.Set("save", "3600", "1")
	n.Client().Do("SAVE")
	old, _ := disk.ReadFile(f, n.Saver.Path())
	for _, tt := range []struct {
		name     string
		received io.Reader
		loaded   bool
		want     []byte
	}{
		{"the load has failed", strings.NewReader(""), false, old},
		{"the copy has failed", iotest.TimeoutReader(strings.NewReader("half")), true, old},
		{"both have succeeded", strings.NewReader("new"), true, []byte("new")},
	} {
		n.Saver.KeepSnapshot(tt.received)(tt.loaded)
		if got, err := disk.ReadFile(f, n.Saver.Path()); err != nil || !bytes.Equal(got, tt.want) {
			t.Errorf("%s: the file has %q, %v", tt.name, got, err)
		}
	}
}
