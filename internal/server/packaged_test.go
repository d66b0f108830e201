package server

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/testkit/testlimit"
	"github.com/skeindb/skein/internal/testkit/testredis"
)

// The configuration files that Debian's packages of Redis and Valkey install start a node
// as they are, and each of their directives has the value that it has there. Method: the
// files that are installed, or lie beside the servers that $PEERS names; the folders that
// a package makes are made elsewhere.
func TestPackagedConfigurations(t *testing.T) {
	var files []string
	if !testlimit.Short() { // on a developer's machine, they may be edited, or of any version
		files = []string{"/etc/redis/redis.conf", "/etc/valkey/valkey.conf"}
	}
	if peers := os.Getenv("PEERS"); peers != "" {
		for _, name := range []string{"redis/redis.conf", "valkey/valkey.conf"} {
			files = append(files, filepath.Join(peers, "../etc", name))
		}
	}
	folders := regexp.MustCompile(`(?m)^(dir|logfile|pidfile|unixsocket|aclfile) (/\S+)$`)
	found := 0
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			continue
		}
		found++
		t.Run(file, func(t *testing.T) {
			dir := t.TempDir()
			path := filepath.Join(dir, "packaged.conf")
			moved := folders.ReplaceAllFunc(text, func(line []byte) []byte {
				name, old, _ := strings.Cut(string(line), " ")
				if name == "dir" {
					return []byte("dir " + dir)
				}
				return []byte(name + " " + filepath.Join(dir, filepath.Base(old)))
			})
			if err := os.WriteFile(path, moved, 0o600); err != nil {
				t.Fatal(err)
			}
			with := func(run func(...string) *exec.Cmd) func(...string) *exec.Cmd {
				return func(args ...string) *exec.Cmd { return run(append([]string{path}, args...)...) }
			}
			foreground := []string{"--daemonize", "no", "--logfile", "", "--supervised", "no"}
			skein := start(t, with(serverCommand), foreground...)
			var real *peer
			if redis, err := testredis.Find("redis-server"); err == nil && file == "/etc/redis/redis.conf" {
				real = start(t, with(func(args ...string) *exec.Cmd { return exec.Command(redis, args...) }), foreground...)
			}
			asked := 0
			for line := range strings.Lines(string(moved)) {
				name, _, _ := strings.Cut(strings.TrimSpace(line), " ")
				if name == "" || name[0] == '#' || name == "include" || name == "user" || name == "port" || name == "dir" {
					continue
				}
				asked++
				got := skein.raw(t, "CONFIG", "GET", name)
				if got == "*0\r\n" {
					t.Errorf("%s: nothing", name)
				}
				if real == nil {
					continue
				}
				if want := real.raw(t, "CONFIG", "GET", name); got != want && !strings.HasPrefix(name, "repl-diskless-sync-delay") {
					t.Errorf("%s: %q, redis-server has %q", name, got, want)
				}
			}
			if asked < 30 {
				t.Errorf("the file has %d directives only", asked)
			}
		})
	}
	if found == 0 {
		t.Skip("PEERS names no package of Redis or Valkey, and an installed one counts only with LONG=1")
	}
}
