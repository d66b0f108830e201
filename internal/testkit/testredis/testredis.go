// Package testredis finds the programs of Redis 7.0, with which unit tests compare. Any other version
// counts as not installed, so that the result of a test does not depend on what is on PATH.
package testredis

import (
	"bytes"
	"fmt"
	"os/exec"
	"regexp"
	"testing"
)

var version = regexp.MustCompile(`^(Redis server v=|redis-[a-z-]+ )7\.0\.`)

// Find returns the path of a program such as redis-server, or why it cannot be used.
func Find(name string) (string, error) {
	path, err := exec.LookPath(name)
	if err != nil {
		return "", fmt.Errorf("%s is not installed", name)
	}

	out, _ := exec.Command(path, "--version").Output() // a program that fails has no version
	if !version.Match(out) {
		return "", fmt.Errorf("%s 7.0 is not installed: %s is %q", name, path, bytes.TrimSpace(out))
	}
	return path, nil
}

// Need is Find for a test that is skipped without the program.
func Need(t testing.TB, name string) string {
	t.Helper()
	path, err := Find(name)
	if err != nil {
		t.Skip(err)
	}
	return path
}
