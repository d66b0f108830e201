package main

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The completions and the manual page of the packages know every command.
func TestPackagesKnowTheCommands(t *testing.T) {
	commands := regexp.MustCompile(`(?m)^(?:Usage:| {6}) skein ([a-z-]+)`).FindAllStringSubmatch(usage, -1)
	if len(commands) < 10 {
		t.Fatalf("found only %q in the usage", commands)
	}
	for _, file := range []string{"skein.bash", "_skein", "skein.1"} {
		text, err := os.ReadFile("../../deploy/package/" + file)
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range commands {
			if !strings.Contains(strings.ReplaceAll(string(text), `\-`, "-"), c[1]) {
				t.Errorf("%s does not mention skein %s", file, c[1])
			}
		}
	}
}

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
