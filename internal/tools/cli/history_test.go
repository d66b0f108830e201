package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestHistoryKeepsNoSecrets(t *testing.T) {
	path := filepath.Join(t.TempDir(), "history")
	h := openHistory(path)
	kept := []string{"GET auth", "config get requirepass", "CONFIG SET maxmemory 1gb", "hello 3", "acl list"}
	for _, line := range append([]string{
		"AUTH x", ` "auth" x`, `auth "x`, "2 auth x", "hello 3 auth u x", "acl setuser a >x", "MIGRATE h 1 k 0 0 AUTH x",
		"CONFIG SET REQUIREPASS x", "config set hz 10 masterauth x", "config set requirepas x", "config set tls-key-file-pass x",
		"sentinel set m auth-pass x",
	}, kept...) {
		h.Write(line)
	}
	want := strings.Join(kept, "\n")
	if text, _ := os.ReadFile(path); string(text) != want+"\n" || strings.Join(openHistory(path).lines, "\n") != want {
		t.Errorf("the file has\n%s\nwant\n%s", text, want)
	}
}
