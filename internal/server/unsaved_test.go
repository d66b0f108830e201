package server

import (
	"os"
	"path/filepath"
	"testing"
)

// The only copy of a key is in memory, and the key has not expired yet. A full sync must wait until it is set aside.
func TestFullSyncWaitsUntilUnsavedKeysAreSetAside(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	primary, replica := talkTo(t, "--repl-diskless-sync-delay", "0"), talkTo(t, "--dir", dir, "--save", "3600 1")
	if err := os.MkdirAll(filepath.Join(dir, "dump.rdb.aside.new", "in the way"), 0o700); err != nil {
		t.Fatal(err)
	}
	replica.ok("SET session 1 EX 100000", "REPLICAOF 127.0.0.1 "+primary.port)
	waitFor(t, replica.log, "the full sync is put off")
	replica.is("EXISTS session", ":1")
}
