package archive

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"
)

func keyFile(t *testing.T, content string) string {
	path := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestErrorsNeverQuoteAPrivateKey(t *testing.T) {
	//lint:ignore SA1019 Most existing keys are of this kind.
	id, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	key := id.String()
	tail := key[len(key)-58:]
	for name, text := range map[string]string{"the key": key, "in lower case": strings.ToLower(key), "with its comment": "# created: today\n" + key,
		"without its prefix": tail, "twice in a line": keyFile(t, key+" "+key), "in a file, without its prefix": keyFile(t, tail)} {
		for flag, o := range map[string]Options{"--identity": {Identity: text}, "--encrypt-to": {Recipients: []string{text}}} {
			if _, err := Open(t.TempDir(), o); err == nil || strings.Contains(strings.ToUpper(err.Error()), tail) {
				t.Errorf("%s, %s: got the error %v", flag, name, err)
			}
		}
	}
	if _, err := Open(t.TempDir(), Options{Identity: "missing.txt"}); err == nil || !strings.Contains(err.Error(), "missing.txt") {
		t.Errorf("a missing file: got the error %v", err)
	}
}

func TestKeyFilesAreReadHoweverTheyWereSaved(t *testing.T) {
	//lint:ignore SA1019 Most existing keys are of this kind.
	id, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	for _, form := range []string{"KEY \n", "\ufeff# created: today\r\n\tKEY\r\n \r\n", "  # old\nKEY # laptop"} {
		a, err := Open(t.TempDir(), Options{Identity: keyFile(t, strings.ReplaceAll(form, "KEY", id.String())),
			Recipients: []string{keyFile(t, strings.ReplaceAll(form, "KEY", id.Recipient().String()))}})
		if err != nil || len(a.identities) != 1 || len(a.recipients) != 1 {
			t.Errorf("%q: %v", form, err)
		}
	}

	for text, want := range map[string]string{"# a\n\nage1x\n": "line 3", "# only a comment\n": "no "} {
		path := keyFile(t, text)
		for _, o := range []Options{{Identity: path}, {Recipients: []string{path}}} {
			if _, err := Open(t.TempDir(), o); err == nil || !strings.Contains(err.Error(), path) || !strings.Contains(err.Error(), want) {
				t.Errorf("%q: got the error %v", text, err)
			}
		}
	}
}

// A post-quantum key works, and a reader who gives a key gets nothing that is not encrypted.
func TestIdentityRequiresEncryption(t *testing.T) {
	id, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	open := func(o Options) *Archive {
		a, err := Open(dir, o)
		if err != nil {
			t.Fatal(err)
		}
		return a
	}
	write := func(o Options) (*Backup, File) {
		f, err := open(o).WriteBytes(t.Context(), Place{ID: "b"}, "users", ".txt", []byte("content"))
		if err != nil {
			t.Fatal(err)
		}
		return &Backup{ID: "b", Snapshots: []Snapshot{{File: f}}, Index: &File{Name: "index-a.json.zst"}}, f
	}
	sealed, sealedFile := write(Options{Recipients: []string{id.Recipient().String()}})
	plain, _ := write(Options{})
	a := open(Options{Identity: keyFile(t, id.String())})
	if err := a.RequireEncryption(sealed); err != nil {
		t.Errorf("the encrypted backup: %v", err)
	}
	if got, err := a.ReadBytes(t.Context(), "b", sealedFile); string(got) != "content" || err != nil {
		t.Errorf("the encrypted file: %q, %v", got, err)
	}
	if err := a.RequireEncryption(plain); !errors.Is(err, ErrNotEncrypted) {
		t.Errorf("the plain backup: %v", err)
	}
}
