package apps

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/skeindb/skein/test/proc"
)

// A process runs until the test ends, unless it fails. Nothing restarts it.
type process struct {
	*exec.Cmd
	ended chan struct{}
}

// launch starts a process. If the test fails, it shows the end of its output.
func launch(t *testing.T, env []string, command ...string) *process {
	t.Helper()
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()

	p := &process{exec.Command(command[0], command[1:]...), make(chan struct{})}
	p.Env, p.Stdout, p.Stderr = append(os.Environ(), env...), log, log
	if err := proc.Start(p.Cmd); err != nil {
		t.Fatal(err)
	}
	go func() {
		p.Wait()
		close(p.ended)
	}()

	t.Cleanup(func() {
		p.kill()
		if t.Failed() {
			text := readFile(t, log.Name())
			t.Logf("---- %s, end of its output:\n%s", p, text[max(0, len(text)-3000):])
		}
	})
	return p
}

func (p *process) running() bool {
	select {
	case <-p.ended:
		return false
	default:
		return true
	}
}

func (p *process) kill() {
	if p.running() {
		p.Process.Kill()
		<-p.ended
	}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
