package testredis

import (
	"os"
	"path/filepath"
	"testing"
)

func TestOnlyRedis70IsFound(t *testing.T) {
	for says, want := range map[string]bool{
		"Redis server v=7.0.15 sha=0": true,
		"redis-cli 7.0.15":            true,
		"Redis server v=7.2.4 sha=0":  false,
		"Redis server v=8.8.0 sha=0":  false,
		"Valkey server v=9.1.0 sha=0": false,
		"":                            false,
	} {
		dir := t.TempDir()
		t.Setenv("PATH", dir)
		if err := os.WriteFile(filepath.Join(dir, "program"), []byte("#!/bin/sh\necho "+says), 0o700); err != nil {
			t.Fatal(err)
		}
		if _, err := Find("program"); (err == nil) != want {
			t.Errorf("a program that says %q: error %v, want found = %v", says, err, want)
		}
	}
}
