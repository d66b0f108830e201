package server

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/server/process"
)

// statusField reads a field of a status file under /proc.
func statusField(t *testing.T, path, name string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if v, ok := strings.CutPrefix(line, name+":"); ok {
			return strings.TrimSpace(v)
		}
	}
	t.Fatalf("%s has no %s", path, name)
	return ""
}

// All threads run on the processors of server_cpulist, later ones too.
func TestServerCPUList(t *testing.T) {
	allowed, err := process.ParseCPUs(statusField(t, "/proc/self/status", "Cpus_allowed_list"))
	if err != nil {
		t.Fatal(err)
	}
	one := fmt.Sprint(allowed[len(allowed)-1])
	var cmd *exec.Cmd
	p := start(t, func(args ...string) *exec.Cmd { cmd = serverCommand(args...); return cmd }, "--server_cpulist", one)
	p.raw(t, "DEBUG", "POPULATE", "10000")
	p.raw(t, "SAVE") // waits for the disk, which starts threads
	tasks, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", cmd.Process.Pid))
	if err != nil || len(tasks) < 3 {
		t.Fatalf("%d threads, %v", len(tasks), err)
	}
	for _, task := range tasks {
		if got := statusField(t, task, "Cpus_allowed_list"); got != one {
			t.Errorf("%s may run on %s, want %s", task, got, one)
		}
	}
}

// Clients may use several paths if mptcp says so, a node to its primary if repl-mptcp does.
func TestMultipathTCP(t *testing.T) {
	if on, _ := os.ReadFile("/proc/sys/net/mptcp/enabled"); strings.TrimSpace(string(on)) != "1" {
		t.Skip("the system has no MPTCP")
	}
	for _, set := range []bool{false, true} {
		value := map[bool]string{false: "no", true: "yes"}[set]
		p := start(t, serverCommand, "--mptcp", value)
		var d net.Dialer
		d.SetMultipathTCP(true)
		c, err := d.Dial("tcp", p.c.RemoteAddr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if got := (&peer{c, bufio.NewReader(c)}).raw(t, "PING"); got != "+PONG\r\n" {
			t.Errorf("PING: %q", got)
		}
		if got, err := c.(*net.TCPConn).MultipathTCP(); err != nil || got != set {
			t.Errorf("mptcp %s: a client has several paths: %v, %v", value, got, err)
		}

		var lc net.ListenConfig
		lc.SetMultipathTCP(true)
		primary, err := lc.Listen(t.Context(), "tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer primary.Close()
		_, port, _ := net.SplitHostPort(primary.Addr().String())
		p.raw(t, "CONFIG", "SET", "repl-mptcp", value)
		p.raw(t, "REPLICAOF", "127.0.0.1", port)
		link, err := primary.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer link.Close()
		if got, err := link.(*net.TCPConn).MultipathTCP(); err != nil || got != set {
			t.Errorf("repl-mptcp %s: the primary sees several paths: %v, %v", value, got, err)
		}
	}
}

// The kernel's score of the process follows settings and role.
func TestOOMScore(t *testing.T) {
	var cmd *exec.Cmd
	p := start(t, func(args ...string) *exec.Cmd { cmd = serverCommand(args...); return cmd }, "--oom-score-adj-values", "300", "400", "800")
	score := func() string {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/oom_score_adj", cmd.Process.Pid))
		if err != nil {
			t.Fatal(err)
		}
		return strings.TrimSpace(string(text))
	}
	base := score()
	for _, step := range []struct{ command, want string }{
		{"config set oom-score-adj absolute", "300"},
		{"config set oom-score-adj-values 350_400_800", "350"},
		{"replicaof 127.0.0.1 1", "400"},
		{"replicaof no one", "350"},
		{"config set oom-score-adj no", base},
	} {
		args := strings.Fields(step.command)
		for i := range args {
			args[i] = strings.ReplaceAll(args[i], "_", " ")
		}
		if got := p.raw(t, args...); got != "+OK\r\n" {
			t.Fatalf("%s: %s", step.command, got)
		}
		if got := score(); got != step.want {
			t.Errorf("after %s the score is %s, want %s", step.command, got, step.want)
		}
	}
}
