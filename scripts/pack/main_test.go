package main

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestArchiveDependsOnlyOnContent(t *testing.T) {
	pack := func(content string, mode os.FileMode) string {
		var out bytes.Buffer
		dir := filepath.Join(t.TempDir(), "skein")
		err := errors.Join(os.Mkdir(dir, mode|0o700), os.WriteFile(dir+"/file", []byte(content), mode), run(&out, []string{"archive", "1", dir}))
		if err != nil {
			t.Fatal(err)
		}
		return out.String()
	}

	plain, private, executable, other := pack("a", 0o644), pack("a", 0o600), pack("a", 0o755), pack("b", 0o644)
	if plain != private {
		t.Error("the directory or the umask changes the archive")
	}
	if plain == executable || plain == other {
		t.Error("the archive lacks a file's content, or its right to execute")
	}
}
