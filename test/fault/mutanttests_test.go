package fault

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/skeindb/skein/test/fault/mutants"
)

// mutatedEnv passes a mutant's files to the tests of this package, whose own overlay replaces the one in GOFLAGS.
const mutatedEnv = "SKEIN_FAULT_MUTATED"

// findTest checks that the test which a mutant names exists.
func findTest(t *testing.T, m mutants.Mutant) {
	paths, _ := filepath.Glob(filepath.Join("..", "..", m.Folder, "*_test.go"))
	for _, path := range paths {
		if source, _ := os.ReadFile(path); strings.Contains(string(source), "\nfunc "+m.Test+"(") {
			return
		}
	}
	t.Errorf("%s has no test %s", m.Folder, m.Test)
}

// catchByTest runs a mutant's test without and with the patch. A skipped test does not count as
// passed, and a patch that does not compile does not count as caught.
func catchByTest(t *testing.T, m mutants.Mutant) {
	test := []string{"test", "-C", m.Folder, "-vet=off", "-short", "-count=1", "-failfast", "-v", "-run", "^" + m.Test + "$"}
	if out, err := runGo(t, nil, test...); err != nil || !strings.Contains(out, "--- PASS: "+m.Test+" ") {
		t.Fatalf("%s does not pass without the patch:\n%s", m.Test, out)
	}
	mutated := mutate(t, m)
	if out, err := runGo(t, mutated, "build", "-o", os.DevNull, "./"+filepath.Dir(m.File)); err != nil {
		t.Fatalf("the mutant does not compile:\n%s", out)
	}
	switch out, _ := runGo(t, mutated, test...); {
	case !strings.Contains(out, "--- FAIL: "+m.Test+" "):
		t.Errorf("the mutant survives %s\n%s", m.Test, out)
	case *logFlag:
		t.Log("\n" + out)
	default:
		t.Logf("caught by %s", m.Test)
	}
}

// runGo runs the go command in the root of the repository, with some files replaced. The overlay is in
// GOFLAGS, so that it also applies to the server that a process test builds.
func runGo(t *testing.T, mutated map[string]string, args ...string) (string, error) {
	files, _ := json.Marshal(mutated) // strings always encode
	overlay := filepath.Join(t.TempDir(), "overlay.json")
	if err := os.WriteFile(overlay, fmt.Appendf(nil, `{"Replace":%s}`, files), 0o644); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("go", args...)
	cmd.Dir = filepath.Join("..", "..")
	cmd.Env = append(cmd.Environ(), "SKEIN_BIN=", mutatedEnv+"="+string(files), "GOFLAGS="+os.Getenv("GOFLAGS")+" '-overlay="+overlay+"'")
	out, err := cmd.CombinedOutput()
	return string(out), err
}
