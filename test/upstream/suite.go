package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// suite is the source of one release of a server.
type suite struct {
	product, version string
	debian           string // the release of Debian that has this version
	inPath           bool   // its programs are in PATH, not in the directory of the peers
}

var suites = []*suite{
	{product: "redis", version: "8.0.6", debian: "forky"},
	{product: "valkey", version: "9.1.2", debian: "forky"},
	{product: "redis", version: "7.0.15", debian: "bookworm", inPath: true},
}

// tools are the programs that the tests run beside the server.
var tools = []string{"cli", "benchmark", "check-aof", "check-rdb"}

func (s *suite) name() string { return s.product + "-" + s.version }
func (s *suite) dir() string  { return filepath.Join(*cache, s.name()) }

func (s *suite) logDir(server string) string {
	return filepath.Join(*cache, "logs", s.name(), filepath.Base(server))
}

// fetch returns a suite by its name, after downloading it if necessary. It fails if the suite
// cannot run on this machine.
func fetch(ctx context.Context, name string) (*suite, error) {
	i := slices.IndexFunc(suites, func(s *suite) bool { return s.name() == name })
	if i < 0 {
		return nil, fmt.Errorf("unknown suite %q; suite.go lists them", name)
	}
	if *cache == "" {
		dir, err := os.UserCacheDir()
		if err != nil {
			return nil, err
		}
		*cache = filepath.Join(dir, "skein-upstream")
	}
	s := suites[i]
	if out, err := isolated(ctx, "true").CombinedOutput(); err != nil {
		return nil, fmt.Errorf("the suites need unshare, ip and the right to create namespaces: %w\n%s", err, out)
	}
	for _, t := range tools {
		if _, err := s.tool(t); err != nil {
			return nil, err
		}
	}
	if out, err := exec.CommandContext(ctx, "../scripts/upstream-source.sh", *cache, s.product, s.version, s.debian).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("fetch %s: %w\n%s", name, err, out)
	}
	return s, nil
}

// tool returns the path of one of the release's programs, such as "cli".
func (s *suite) tool(name string) (string, error) {
	if name = s.product + "-" + name; s.inPath {
		return exec.LookPath(name)
	}
	if *peers == "" {
		return "", fmt.Errorf("%s needs -peers, a directory with its %s", s.name(), name)
	}
	return exec.LookPath(filepath.Join(*peers, name))
}

// clusterTests is the directory of the files that have an older runner of their own.
const clusterTests = "cluster/tests/"

// files returns the names of the test files, such as unit/type/string.
func (s *suite) files(ctx context.Context, server string) ([]string, error) {
	tree, err := os.MkdirTemp("", "tcl")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(tree)
	if err := s.prepare(tree, server); err != nil { // Valkey's runner lists nothing without a server
		return nil, err
	}
	list := exec.CommandContext(ctx, "tclsh", "tests/test_helper.tcl", "--list-tests")
	list.Dir = tree
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("list the tests of %s: %w", s.name(), err)
	}
	files := strings.Fields(string(out))
	older, err := filepath.Glob(filepath.Join(s.dir(), "tests", clusterTests, "*.tcl"))
	for _, path := range older {
		files = append(files, clusterTests+strings.TrimSuffix(filepath.Base(path), ".tcl"))
	}
	return files, err
}

// run runs one file against a server, and keeps its output in logDir.
func (s *suite) run(ctx context.Context, server, file string) ([]result, error) {
	tree, err := os.MkdirTemp("", "tcl") // short, because the path of a Unix socket is limited
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(tree)
	if err := s.prepare(tree, server); err != nil {
		return nil, err
	}
	args := []string{"tclsh", "tests/test_helper.tcl", "--single", file, "--clients", "1", "--durable", "--timeout", strconv.Itoa(int(limit.Seconds()))}
	if name, ok := strings.CutPrefix(file, clusterTests); ok {
		args = []string{"tclsh", "tests/cluster/run.tcl", "--single", "/" + name + ".tcl"}
	}
	ctx, cancel := context.WithTimeout(ctx, *limit)
	defer cancel()
	cmd := isolated(ctx, args...)
	cmd.Dir, cmd.Env = tree, append(os.Environ(), "TERM=dumb")
	out, _ := cmd.CombinedOutput() // parse notices a run that did not reach its end
	if err := os.MkdirAll(s.logDir(server), 0o755); err != nil {
		return nil, err
	}
	return parse(file, string(out)), os.WriteFile(filepath.Join(s.logDir(server), strings.ReplaceAll(file, "/", ".")+".log"), out, 0o644)
}

// prepare makes tree look like the release after a build, with server in the place of its own.
func (s *suite) prepare(tree, server string) error {
	if out, err := exec.Command("cp", "-R", filepath.Join(s.dir(), "tests"), tree).CombinedOutput(); err != nil {
		return fmt.Errorf("copy the tests: %w: %s", err, out)
	}
	for _, dir := range []string{"src", "tests/tmp", "tests/cluster/tmp"} {
		if err := os.MkdirAll(filepath.Join(tree, dir), 0o755); err != nil {
			return err
		}
	}
	entries, err := os.ReadDir(s.dir())
	if err != nil {
		return err
	}
	links := map[string]string{"src/" + s.product + "-server": server}
	for _, e := range entries {
		if e.Name() != "src" && e.Name() != "tests" {
			links[e.Name()] = filepath.Join(s.dir(), e.Name())
		}
	}
	for _, t := range tools {
		if links["src/"+s.product+"-"+t], err = s.tool(t); err != nil {
			return err
		}
	}
	for name, target := range links {
		if target, err = filepath.Abs(target); err != nil {
			return err
		}
		if err := os.Symlink(target, filepath.Join(tree, name)); err != nil {
			return err
		}
	}
	return nil
}

// isolated returns a command that has a loopback network and process IDs of its own. The suites use
// fixed ports and send signals, and leave servers running when a test fails; these end with the command.
func isolated(ctx context.Context, args ...string) *exec.Cmd {
	const script = `ip link set lo up && ulimit -n "$(ulimit -Hn)" && ulimit -c 0 && "$@"; exit`
	all := append([]string{"--net", "--pid", "--fork", "--kill-child", "--mount-proc", "sh", "-c", script, "sh"}, args...)
	if os.Getuid() != 0 {
		all = slices.Insert(all, 0, "--map-root-user")
	}
	return exec.CommandContext(ctx, "unshare", all...)
}
