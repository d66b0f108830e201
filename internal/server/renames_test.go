package server

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/logfmt"
	"github.com/skeindb/skein/internal/server/confcheck"
	"github.com/skeindb/skein/internal/testkit/testredis"
)

// Whatever this server can do may be renamed: the loader, which has no table, goes
// by the commands of the types and a list of the others.
func TestKnownCommandsAreComplete(t *testing.T) {
	for _, clustered := range []string{"no", "yes"} {
		cfg := config.New()
		for name, value := range map[string]string{"cluster-enabled": clustered, "dir": t.TempDir(), "port": "0", "memory-reserve": "1gb"} {
			if err := cfg.Assign(name, value); err != nil {
				t.Fatal(err)
			}
		}
		s, err := New(cfg, logfmt.New(t.Output()).Logger())
		if err != nil {
			t.Fatal(err)
		}
		for _, spec := range s.engine.Table.Commands() {
			if err := confcheck.Loader().Rename(spec.Name, ""); err != nil {
				t.Errorf("%s: %v", spec.Name, err)
			}
		}
		s.heap.Close()
	}
}

// Goal: clients see renamed and removed commands as redis-server shows them.
// Method: the same calls to both, replies compared byte by byte.
func TestRenamesAgainstRedis(t *testing.T) {
	path := testredis.Need(t, "redis-server")
	renames := []string{"--rename-command", "FLUSHDB", "first", "--rename-command", "FLUSHALL", "", "--rename-command", "First", "Wipe",
		"--rename-command", "CONFIG", "x-config", "--rename-command", "EXEC", "doit", "--rename-command", "SCRIPT", "", "--rename-command", "GETSET", "swap",
		"--rename-command", "DEL", "getset"}
	skein := start(t, serverCommand, renames...)
	redis := start(t, func(args ...string) *exec.Cmd { return exec.Command(path, args...) }, renames...)
	for _, line := range []string{"flushall", "FLUSHDB", "first", "set k v", "wipe 1 2", "WIPE", "exists k", "config get port", "x-config", "X-Config get maxclients",
		"x-config nonsense", "set k v", "swap k w", "getset k", "get k", "multi", "set k 1", "exec", "discard", "multi", "incr k", "doit", "get k", "script flush",
		"command info wipe", "command info flushdb flushall", "command list filterby pattern flush*", "command list filterby pattern config|g*",
		"command getkeys del a b", "command getkeys getset a b", "acl dryrun default flushdb", "acl dryrun default wipe", "acl dryrun default flushall"} {
		if got, want := skein.raw(t, strings.Fields(line)...), redis.raw(t, strings.Fields(line)...); got != want {
			t.Errorf("%s: %q, redis-server says %q", line, got, want)
		}
	}
}

// What is in the log of effects has the commands' own names: it can be loaded when
// the renames are gone, and what a redis-server wrote by the new names while they are there.
func TestLogOutlivesRenames(t *testing.T) {
	dir := t.TempDir()
	renames := []string{"--rename-command", "SET", "put", "--rename-command", "EXEC", "doit", "--rename-command", "DEL", ""}
	stop := func(p *peer) {
		t.Helper()
		p.c.Write([]byte("shutdown\r\n"))
		if left, err := io.ReadAll(p.r); err != nil || len(left) > 0 { // the end comes when the log is on disk
			t.Fatalf("SHUTDOWN: %q, %v", left, err)
		}
	}
	run := func(make func(args ...string) *exec.Cmd, args ...string) *peer {
		return start(t, make, append([]string{"--dir", dir, "--appendonly", "yes", "--bind", "127.0.0.1"}, args...)...)
	}
	check := func(p *peer, when string) {
		t.Helper()
		if got := p.raw(t, "mget", "a", "b", "c", "gone"); got != "*4\r\n$1\r\n1\r\n$1\r\n2\r\n$1\r\n3\r\n$-1\r\n" {
			t.Errorf("%s: %q", when, got)
		}
	}
	write := func(p *peer) {
		for _, line := range []string{"put a 1", "multi", "put b 2", "PUT c 3", "doit", "put gone x", "unlink gone"} {
			if got := p.raw(t, strings.Fields(line)...); got[0] == '-' {
				t.Fatalf("%s: %s", line, got)
			}
		}
	}
	p := run(serverCommand, renames...)
	write(p)
	stop(p)
	text, err := os.ReadFile(filepath.Join(dir, "appendonlydir", "appendonly.aof.1.incr.aof"))
	if err != nil || strings.Contains(strings.ToLower(string(text)), "put") {
		t.Errorf("the log has a name of the configuration: %q, %v", text, err)
	}
	p = run(serverCommand)
	check(p, "without the renames")
	stop(p)
	p = run(serverCommand, renames...)
	check(p, "with the renames")
	stop(p)

	path := testredis.Need(t, "redis-server")
	dir = t.TempDir()
	p = run(func(args ...string) *exec.Cmd { return exec.Command(path, args...) }, renames...)
	write(p)
	stop(p)
	check(run(serverCommand, renames...), "written by redis-server")
}
