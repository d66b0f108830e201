package proc

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
)

// peersVar names a directory with more servers to compare with: valkey-server
// and redis-server of a generation after the installed one, redis-server-8.8 and redis-server-6.2.
const peersVar = "PEERS"

// Real is a kind of server that Skein lives beside.
type Real struct {
	Name   string
	file   string
	peer   bool // in the directory of peers
	oldest int  // major version
}

// The kinds. A cluster never holds both a Valkey and a Redis 8: they give extension
// 4 of pings two meanings.
var (
	Redis7  = Real{"redis7", "redis-server", false, 7}
	Valkey  = Real{"valkey", "valkey-server", true, 8}
	Redis8  = Real{"redis8", "redis-server", true, 8}
	Redis88 = Real{"redis88", "redis-server-8.8", true, 8}
	// Redis6 is only a server to move from: it cannot read the files of later ones.
	Redis6 = Real{"redis6", "redis-server-6.2", true, 6}
)

// Reals are all of them.
var Reals = []Real{Redis7, Valkey, Redis8}

// Program is a node of that kind; the test is skipped where there is none.
func (r Real) Program(t testing.TB) Program {
	t.Helper()
	return r.Since(t, r.oldest)
}

// Since is Program for a test of what there is from a major version on.
func (r Real) Since(t testing.TB, major int) Program {
	t.Helper()
	if !r.peer {
		return Program{Name: r.Name, Path: Tool(t, r.file)}
	}
	path, err := r.find()
	if err != nil {
		t.Skipf("%s is not tried: %v", r.Name, err)
	}
	version, have := versionOf(path)
	if have < major {
		t.Skipf("%s is not tried: %s is version %q, and must be %d or later", r.Name, path, version, major)
	}
	return Program{Name: r.Name, Path: path}
}

// Major returns the major version of a server that is not Skein.
func (p Program) Major() int {
	_, major := versionOf(p.Path)
	return major
}

// Found says where a server of that kind is and which version it has, or why there is none.
func (r Real) Found() string {
	path, err := r.find()
	if err != nil {
		return r.Name + ": " + err.Error()
	}
	version, _ := versionOf(path)
	return r.Name + ": " + path + ", version " + version
}

func (r Real) find() (path string, err error) {
	if !r.peer {
		return exec.LookPath(r.file)
	}
	dir := os.Getenv(peersVar)
	if dir == "" {
		return "", errors.New("$" + peersVar + ", a directory with " + r.file + ", is not set")
	}
	return exec.LookPath(filepath.Join(dir, r.file))
}

var versionWord = regexp.MustCompile(`v=((\d+)\.[\w.-]+)`)

// versionOf asks a server for its version; "" and 0 if it does not tell.
func versionOf(path string) (version string, major int) {
	out, _ := exec.Command(path, "--version").Output()
	m := versionWord.FindSubmatch(out)
	if m == nil {
		return "", 0
	}
	major, _ = strconv.Atoi(string(m[2]))
	return string(m[1]), major
}
