package main

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
)

// A profile is complete when the program ends, with its own exit code; one that cannot be written stops it at once.
func TestProfiled(t *testing.T) {
	path := filepath.Join(t.TempDir(), "cpu.prof")
	if code := profiled(path, func() int { return 3 }); code != 3 {
		t.Errorf("exit code %d, want 3", code)
	}
	if b, err := os.ReadFile(path); !bytes.HasPrefix(b, []byte("\x1f\x8b")) {
		t.Errorf("the profile is no gzip file: %.10q, %v", b, err)
	}
	if code := profiled(filepath.Join(path, "below"), func() int { return 0 }); code != 1 {
		t.Errorf("exit code %d without a place for the profile, want 1", code)
	}
}
