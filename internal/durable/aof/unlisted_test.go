package aof_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/skeindb/skein/internal/base/disk"
)

// Both logs have files of the same names, so each needs a directory of its own.
func TestSecondLossOfTheManifestKeepsBothLogs(t *testing.T) {
	dir, logs := t.TempDir(), [][]byte{cmds("SET first 1"), cmds("SET second 1")}
	t.Chdir(dir)
	for _, content := range logs {
		if err := errors.Join(os.MkdirAll("appendonlydir", 0o700), os.WriteFile("appendonlydir/"+firstIncr, content, 0o600)); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(newLab(t, disk.OS{}, dir, nil).open().stop(), os.Remove("appendonlydir/appendonly.aof.manifest")); err != nil {
			t.Fatal(err)
		}
	}
	for i, want := range logs {
		if got, err := os.ReadFile(fmt.Sprintf("appendonlydir/appendonly.aof.unlisted-%d/%s", i+1, firstIncr)); !bytes.Equal(got, want) {
			t.Errorf("log %d has %q, want %q; error %v", i+1, got, want, err)
		}
	}
}
