package lua

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/testkit/testlimit"
)

// run runs a chunk as the program lua5.1 would, and returns what it prints and how it ends.
func run(t testing.TB, src, name string) string {
	t.Helper()
	st := NewState()
	var out bytes.Buffer
	st.Globals.SetString("print", st.NewFunction(func(t *Thread, args []Value) []Value {
		for i, a := range args {
			if i > 0 {
				out.WriteByte('\t')
			}
			out.WriteString(t.ToString(a))
		}
		out.WriteByte('\n')
		return nil
	}))
	p, err := st.Load(src, name)
	if err == nil {
		_, err = st.Main().Call(st.New(p))
	}
	if err != nil {
		out.WriteString("lua5.1: " + err.Error() + "\n")
	}
	return out.String()
}

// reference is run by lua5.1 itself; the test is skipped without it.
func reference(t testing.TB, src string) (out, path string) {
	t.Helper()
	lua, err := exec.LookPath("lua5.1")
	if err != nil {
		t.Skip("lua5.1 is not installed")
	}
	path = filepath.Join(t.TempDir(), "x.lua")
	if err := os.WriteFile(path, []byte(src), 0o600); err != nil {
		t.Fatal(err)
	}
	var stdout, stderr bytes.Buffer
	ctx, cancel := context.WithTimeout(context.Background(), testlimit.Patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, lua, path)
	cmd.Args[0] = "lua5.1" // as errors name it
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	cmd.Run()
	if ctx.Err() != nil {
		return "", path // it does not end
	}
	line, _, _ := strings.Cut(stderr.String(), "\nstack traceback")
	if line != "" && !strings.HasSuffix(line, "\n") {
		line += "\n"
	}
	return stdout.String() + line, path
}

// Goal: programs print and fail as with lua5.1, to the last character.
func TestAgainstLua(t *testing.T) {
	files, err := filepath.Glob("testdata/*.lua")
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			src, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			want, path := reference(t, string(src))
			got := strings.Split(run(t, string(src), "@"+path), "\n")
			for i, line := range strings.Split(want, "\n") {
				if i >= len(got) || got[i] != line {
					t.Fatalf("line %d: %q, lua5.1 says %q", i+1, got[min(i, len(got)-1)], line)
				}
			}
		})
	}
}
