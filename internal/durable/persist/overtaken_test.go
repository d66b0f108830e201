package persist_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/testkit/labtest"
)

// atEachCut is an append-only file that calls a function whenever a save fixes its data.
type atEachCut func()

func (atEachCut) Rewriting() bool   { return false }
func (f atEachCut) SaveCut() func() { f(); return nil }

func TestOlderSaveDoesNotReplaceTheFileOfAFullSync(t *testing.T) {
	f := labtest.NewDisk()
	n := start(t, f)
	n.Set("save", "3600", "1")
	var found []string
	n.Saver.SetAOF(atEachCut(func() {
		content, _ := disk.ReadFile(f, n.Saver.Path())
		if found = append(found, string(content)); len(found) == 1 {
			n.Saver.KeepSnapshot(strings.NewReader("synced"))(true)
		}
	}))
	if err := n.Saver.Save(); err != nil || !slices.Equal(found, []string{"", "synced"}) {
		t.Errorf("the attempts to save found %q, want a second one that finds the synced file; error %v", found, err)
	}
}
