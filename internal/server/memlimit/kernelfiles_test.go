package memlimit

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

func TestKernelFiles(t *testing.T) {
	k := kernelFiles{root: t.TempDir(), keep: 3}
	defer k.close()
	change := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(k.root, name), []byte(text+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		if got, err := k.read(name); got != text || err != nil {
			t.Fatalf("%s holds %q, but reads as %q, %v", name, text, got, err)
		}
	}
	change("limit", "max")
	first := k.open["limit"]
	change("limit", strings.Repeat("9", 5000))
	change("limit", "7")
	if first == nil || k.open["limit"] != first {
		t.Fatal("the file was not kept open")
	}
	first.Close() // reads now fail, as they do when the kernel has removed a file
	change("limit", "8")
	for i := range 2 * k.keep {
		change(strconv.Itoa(i), "1")
	}
	if len(k.open) != k.keep {
		t.Errorf("%d files are open, want %d", len(k.open), k.keep)
	}
}
