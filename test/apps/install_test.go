package apps

import (
	"fmt"
	"os"
	"os/exec"
	"sync"
	"testing"
)

// missing skips a test for lack of a program. The gate sets SKEIN_NO_SKIP, which makes that a failure.
func missing(t *testing.T, why string) {
	t.Helper()
	if os.Getenv("SKEIN_NO_SKIP") != "" {
		t.Fatal(why)
	}
	t.Skip(why)
}

func need(t *testing.T, programs ...string) {
	t.Helper()
	for _, name := range programs {
		if _, err := exec.LookPath(name); err != nil {
			missing(t, name+" is not installed")
		}
	}
}

var installLibraries = sync.OnceValue(func() error {
	for _, what := range []string{"java", "current", "arq"} {
		if out, err := exec.Command("./install.sh", what).CombinedOutput(); err != nil {
			return fmt.Errorf("install.sh %s: %w\n%s", what, err, out)
		}
	}
	return nil
})

// needLibraries installs those of the folders java and pip.
func needLibraries(t *testing.T) {
	t.Helper()
	need(t, "java", "mvn", "python3")
	if err := installLibraries(); err != nil {
		t.Fatal(err)
	}
}
