package guides

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/testkit/testport"
	"github.com/skeindb/skein/test/proc"
)

// patience bounds one command, and the repetitions of one step.
const patience = 3 * time.Minute

// prologue starts every script. Each script has a process group of its own, which its background
// servers share. The group kills itself when descriptor 3 ends, so nothing outlives the test,
// however the test ends. The nodes of "skein up" have groups of their own, and stop when it dies.
const prologue = `(read -r _ <&3; kill -KILL 0) &
exec 3<&-
. "$STATE"
trap '{ export -p; printf "cd %q\n" "$PWD"; } >"$STATE"' EXIT
set -e
`

// A shell is the reader's terminal.
type shell struct {
	t        *testing.T
	dir      string // holds the binary's link, the output files, and the reader's directory
	env      []string
	lifeline *os.File // descriptor 3 of the scripts
	alive    *os.File // descriptor 4, which every process holds until it exits
	base     int      // the real port for 7000, or 0 if ports are not replaced
	standIns []string // pairs of an address or path in the guide, and the real one
	wrapper  []string // the command that runs bash, if any
}

// guidePorts are the ports that guides may use. The real ones follow each other in this order.
var guidePorts = func() (ports []string) {
	for port := 7000; port < 7020; port++ {
		ports = append(ports, strconv.Itoa(port))
	}
	return append(ports, "6379", "6380", "8000", "9121")
}()

// newShell returns a shell with the binary under test, and with free ports in place of the guide's.
func newShell(t *testing.T) *shell {
	base := testport.FreeRange(t, len(guidePorts))
	s := bareShell(t)
	repository, err := filepath.Abs(root)
	if err == nil {
		err = os.Symlink(proc.Binary(t), filepath.Join(s.dir, "skein"))
	}
	if err != nil {
		t.Fatal(err)
	}
	s.base = base
	s.env = append(os.Environ(), "PATH="+s.dir+":"+os.Getenv("PATH"), "REPOSITORY="+repository, "no_proxy=127.0.0.1")
	return s
}

func bareShell(t *testing.T) *shell {
	check := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	// Not t.TempDir, whose path has the name of the test and can be very long.
	dir, err := os.MkdirTemp("", "skein-guide-")
	check(err)
	r, w, err := os.Pipe()
	check(err)
	exited, alive, err := os.Pipe()
	check(err)
	t.Cleanup(func() {
		w.Close()
		r.Close()
		alive.Close()
		// A server that cannot save does not stop, so the directory must stay until all have exited.
		exited.SetReadDeadline(time.Now().Add(patience))
		if _, err := io.Copy(io.Discard, exited); err != nil {
			t.Errorf("a process in %s is still running: %v", dir, err)
		}
		exited.Close()
		os.RemoveAll(dir)
	})
	check(os.Mkdir(filepath.Join(dir, "work"), 0o755))
	check(os.WriteFile(filepath.Join(dir, "state"), []byte("unset REDISCLI_AUTH\n"), 0o644))
	return &shell{t: t, dir: dir, lifeline: r, alive: alive}
}

var number = regexp.MustCompile(`\b\d+\b`)

// actual replaces the guide's ports, addresses and paths in text by this shell's.
func (s *shell) actual(text string) string {
	text = number.ReplaceAllStringFunc(text, func(n string) string {
		for i, port := range guidePorts {
			if n == port && s.base != 0 {
				return strconv.Itoa(s.base + i)
			}
		}
		return n
	})
	return strings.NewReplacer(s.standIns...).Replace(text)
}

// shown is the reverse of actual.
func (s *shell) shown(text string) string {
	for pair := range slices.Chunk(s.standIns, 2) {
		text = strings.ReplaceAll(text, pair[1], pair[0])
	}
	return number.ReplaceAllStringFunc(text, func(n string) string {
		if port, _ := strconv.Atoi(n); s.base != 0 && port >= s.base && port < s.base+len(guidePorts) {
			return guidePorts[port-s.base]
		}
		return n
	})
}

// run executes a script and returns what it has printed by the time it ends.
func (s *shell) run(script string) (string, error) {
	// A file, because a background server would keep a pipe open.
	out, err := os.CreateTemp(s.dir, "output-")
	if err != nil {
		s.t.Fatal(err)
	}
	defer out.Close()
	args := slices.Concat(s.wrapper, []string{"bash", "-c", prologue + s.actual(script)})
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir, cmd.Env = filepath.Join(s.dir, "work"), append(s.env, "STATE="+filepath.Join(s.dir, "state"))
	cmd.Stdout, cmd.Stderr, cmd.ExtraFiles = out, out, []*os.File{s.lifeline, s.alive}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	timer := time.AfterFunc(patience, func() { syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) })
	err = cmd.Wait()
	if !timer.Stop() {
		s.t.Fatalf("no end after %v:\n%s\noutput:\n%s", patience, script, readFile(s.t, out.Name()))
	}
	return strings.ReplaceAll(readFile(s.t, out.Name()), "\r", ""), err
}

var crash = regexp.MustCompile(`^(panic|fatal error): `)

// logs returns the last lines of the servers' logs, or those around a crash.
func (s *shell) logs() string {
	var b strings.Builder
	paths, _ := filepath.Glob(filepath.Join(s.dir, "work", "*", "*.log"))
	others, _ := filepath.Glob(filepath.Join(s.dir, "work", "*.log"))
	for _, path := range append(paths, others...) {
		lines := strings.SplitAfter(readFile(s.t, path), "\n")
		end := len(lines)
		if i := slices.IndexFunc(lines, crash.MatchString); i >= 0 {
			end = min(end, i+40)
			lines = lines[max(0, i-8):end]
		} else {
			lines = lines[max(0, end-8):]
		}
		fmt.Fprintf(&b, "--- %s\n%s", path, strings.Join(lines, ""))
	}
	return s.shown(b.String())
}
