package server

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/testkit/testlimit"
	"github.com/skeindb/skein/internal/testkit/testport"
)

// The test binary is the server too: with this variable it runs Main.
const asServer = "SKEIN_TEST_SERVER"

func TestMain(m *testing.M) {
	if os.Getenv(asServer) != "" {
		os.Exit(Main(os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
	}
	os.Exit(m.Run())
}

func serverCommand(args ...string) *exec.Cmd {
	cmd := exec.Command(os.Args[0], args...)
	cmd.Env = append(os.Environ(), asServer+"=1")
	return cmd
}

func freePort(t *testing.T) string {
	t.Helper()
	return strconv.Itoa(testport.Free(t))
}

// waitFor polls a file until it matches.
func waitFor(t *testing.T, path, pattern string) string {
	t.Helper()
	re := regexp.MustCompile(pattern)
	var text []byte
	for deadline := time.Now().Add(testlimit.Patience); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		if text, _ = os.ReadFile(path); re.Match(text) {
			return string(text)
		}
	}
	t.Fatalf("%s never matched %q; it has:\n%s", path, pattern, text)
	return ""
}

// Arguments that end the process at once: exit code and what is printed where.
func TestExits(t *testing.T) {
	dir := t.TempDir()
	conf := filepath.Join(dir, "bad.conf")
	if err := os.WriteFile(conf, []byte("port 1\nbogus 1\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer busy.Close()
	_, port, _ := net.SplitHostPort(busy.Addr().String())
	lock, err := disk.LockFile(filepath.Join(dir, "used.conf"))
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Unlock()
	const fatal = "\n*** FATAL CONFIG FILE ERROR (Redis 8.8.0) ***\n"
	tests := []struct {
		name, args, stdin string
		code              int
		out, err          string // regular expressions
	}{
		{"version", "--version", "", 0, `^Redis server v=8\.8\.0 sha=[0-9a-f]{8}:0 malloc=\S+ bits=64 build=\S+\n$`, `^$`},
		{"short version", "-v", "", 0, `^Redis server v=`, `^$`},
		{"help", "--help", "", 0, `^Usage: `, `^$`},
		{"bad file", conf, "", 1, `^$`, "^" + regexp.QuoteMeta("Cannot start with "+conf+"\n"+fatal+"Reading the configuration file, at line 2\n>>> 'bogus 1'\nBad directive or wrong number of arguments\n") + "$"},
		{"missing file", "/nonexistent/x.conf", "", 1, `# Fatal error, can't open config file '/nonexistent/x\.conf': No such file or directory\n$`, `^$`},
		{"bad option", "--port abc", "", 1, `^$`, `>>> 'port "abc"'\nargument couldn't be parsed into an integer\n$`},
		{"bad standard input", "-", "port 1 2\n", 1, `Reading config from stdin`, `>>> 'port 1 2'\nwrong number of arguments\n$`},
		{"rename of nothing", "--rename-command nope x", "", 1, `^$`, `No such command in rename-command\n$`},
		{"rename to another", "--rename-command get set", "", 1, `^$`, `Target command name already exists\n$`},
		{"a module that is not there", "--loadmodule /nonexistent/x.so", "", 1, `^$`, `Can't load module from /nonexistent/x\.so: No such file or directory\n$`},
		{"a module that is there", "--loadmodule " + conf + " arg", "", 1, `^$`, `this server runs no modules`},
		{"a right that there is not", "--port 0 --user bob on +nonsense", "", 1, `^$`, `Error in user declaration 'bob': Unknown command or category name in ACL\n$`},
		{"a user twice", "--port 0 --user bob on --user bob off", "", 1, `^$`, `Duplicate user found`},
		{"a missing ACL file", "--aclfile /nonexistent/x", "", 1, `Error loading ACLs, opening file '/nonexistent/x': No such file or directory`, `^$`},
		{"log in a missing directory", "--logfile /nonexistent/x", "", 1, `^$`, "^" + regexp.QuoteMeta(fatal+"Can't open the log file: No such file or directory\n") + "$"},
		{"sentinel", "--sentinel", "", 1, `^$`, `sentinel mode is not built in`},
		{"users in two places", "--aclfile /tmp/x --user default on", "", 1, `please define either an ACL file or declare users directly in your redis\.conf, but not both\.\n$`, `^$`},
		{"replica in a cluster", "--cluster-enabled yes --replicaof a 1", "", 1, `^$`, "^" + regexp.QuoteMeta(fatal+"replicaof directive not allowed in cluster mode\n") + "$"},
		{"bus port too high", "--bind 127.0.0.1 --cluster-enabled yes --cluster-config-file high.conf --port 60123", "", 1, `# Redis port number too high\. Cluster communication port is 10,000 port numbers higher than your Redis port\. Your Redis port number must be 55535 or less\.\n$`, `^$`},
		{"corrupt nodes.conf", "--bind 127.0.0.1 --cluster-enabled yes --cluster-config-file bad.conf --port 0", "", 1, `# Unrecoverable error: corrupted cluster config file\.\n$`, `^$`},
		{"nodes.conf in use", "--bind 127.0.0.1 --cluster-enabled yes --cluster-config-file used.conf --port 0", "", 1, `# Sorry, the cluster configuration file used\.conf is already used by a different Redis Cluster node\. Please make sure that different nodes use different cluster configuration files\.\n$`, `^$`},
		{"port in use", "--bind 127.0.0.1 --port " + port, "", 1, `Failed listening on port ` + port + ` \(TCP\), aborting\.\n.*address already in use`, `^$`},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			cmd := serverCommand(strings.Fields(tt.args)...)
			var out, errOut bytes.Buffer
			stuck := time.AfterFunc(time.Minute, func() { cmd.Process.Kill() }) // it has started after all
			defer stuck.Stop()
			cmd.Dir, cmd.Stdin, cmd.Stdout, cmd.Stderr = dir, strings.NewReader(tt.stdin), &out, &errOut
			err := cmd.Run()
			if code := cmd.ProcessState.ExitCode(); code != tt.code {
				t.Errorf("exit code %d, want %d: %v", code, tt.code, err)
			}
			if !regexp.MustCompile(tt.out).Match(out.Bytes()) {
				t.Errorf("standard output %q, want %q", out.String(), tt.out)
			}
			if !regexp.MustCompile(tt.err).Match(errOut.Bytes()) {
				t.Errorf("standard error %q, want %q", errOut.String(), tt.err)
			}
		})
	}
}

// A server's life: file and options, log, pid file, systemd, signals that do
// nothing, SIGTERM.
func TestLife(t *testing.T) {
	dir := t.TempDir()
	conf, log := filepath.Join(dir, "redis.conf"), filepath.Join(dir, "log")
	text := "dir " + dir + "\nlogfile log\npidfile server.pid\nbind 127.0.0.1\nsave \"\"\nalways-show-logo yes\nsupervised auto\n"
	if err := os.WriteFile(conf, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	notify, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: filepath.Join(dir, "notify"), Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer notify.Close()
	port := freePort(t)
	cmd := serverCommand(conf, "--port", port)
	cmd.Env = append(cmd.Env, "NOTIFY_SOCKET="+filepath.Join(dir, "notify"))
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Process.Kill()
	pid := strconv.Itoa(cmd.Process.Pid)
	waitFor(t, log, ` PID: `+pid+`\n`)
	c, err := net.Dial("tcp", "127.0.0.1:"+port)
	if err != nil {
		t.Fatalf("the log names the process before its port is open: %v", err)
	}
	c.Close()
	waitFor(t, log, `(?s) PID: `+pid+`\n.*Server initialized.*\n`+pid+`:M \d\d \w{3} \d{4} \d\d:\d\d:\d\d\.\d{3} \* Ready to accept connections\n`)
	waitFor(t, filepath.Join(dir, "server.pid"), "^"+pid+"\n$")
	buf := make([]byte, 1024)
	notify.SetReadDeadline(time.Now().Add(testlimit.Patience))
	if n, err := notify.Read(buf); err != nil || !bytes.Contains(buf[:n], []byte("\nREADY=1\n")) {
		t.Errorf("systemd was told %q, %v", buf[:n], err)
	}
	if err := ping(port); err != nil {
		t.Error(err)
	}
	for _, sig := range []syscall.Signal{syscall.SIGHUP, syscall.SIGPIPE, syscall.SIGUSR1} {
		cmd.Process.Signal(sig)
	}
	waitFor(t, log, "Received SIGUSR1")
	cmd.Process.Signal(syscall.SIGALRM)
	waitFor(t, log, `Received SIGALRM\ngoroutine \d+`)
	if err := ping(port); err != nil {
		t.Errorf("after signals that do nothing: %v", err)
	}
	cmd.Process.Signal(syscall.SIGTERM)
	if err := cmd.Wait(); err != nil {
		t.Errorf("after SIGTERM: %v, want exit code 0", err)
	}
	waitFor(t, log, `Received SIGTERM scheduling shutdown\.\.\.\n(?s:.*)bye bye\.\.\.\n$`)
	if _, err := os.Stat(filepath.Join(dir, "server.pid")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the pid file is still there: %v", err)
	}
}

// Programs that start a server wait for "Server initialized", also if its data cannot be
// loaded.
func TestInitializedBeforeLoading(t *testing.T) {
	dir := t.TempDir()
	log := filepath.Join(dir, "server.log")
	if err := os.WriteFile(filepath.Join(dir, "dump.rdb"), []byte("no snapshot"), 0o644); err != nil {
		t.Fatal(err)
	}
	cmd := serverCommand("--port", freePort(t), "--dir", dir, "--logfile", log)
	if err := cmd.Run(); err == nil {
		t.Error("the server started with a broken file")
	}
	waitFor(t, log, `(?s) Server initialized\n.*Fatal error loading the DB`)
}

// daemonize gives the terminal back at once, and a configuration from standard
// input reaches the daemon.
func TestDaemonize(t *testing.T) {
	dir := t.TempDir()
	port, pidFile := freePort(t), filepath.Join(dir, "pid")
	cmd := serverCommand("-")
	cmd.Stdin = strings.NewReader(fmt.Sprintf("daemonize yes\ndir %s\nlogfile log\nbind 127.0.0.1\nport %s\npidfile %s\nsave \"\"\n", dir, port, pidFile))
	if out, err := cmd.Output(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	waitFor(t, filepath.Join(dir, "log"), "Ready to accept connections")
	pid, err := strconv.Atoi(strings.TrimSpace(waitFor(t, pidFile, `^\d+\n$`)))
	if err != nil || pid == cmd.Process.Pid {
		t.Fatalf("pid %d, %v; the process started was %d", pid, err, cmd.Process.Pid)
	}
	defer syscall.Kill(pid, syscall.SIGKILL)
	if err := ping(port); err != nil {
		t.Error(err)
	}
	syscall.Kill(pid, syscall.SIGINT)
	waitFor(t, filepath.Join(dir, "log"), `bye bye\.\.\.\n$`)
}

// The log file of a daemon holds the report of a crash, also after the file was renamed.
func TestCrashReport(t *testing.T) {
	dir := t.TempDir()
	port, log := freePort(t), filepath.Join(dir, "log")
	cmd := serverCommand("--dir", dir, "--port", port, "--bind", "127.0.0.1", "--save", "", "--logfile", log)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Process.Kill()
	waitFor(t, log, "Ready to accept connections")
	if err := os.Rename(log, log+".1"); err != nil {
		t.Fatal(err)
	}
	cmd.Process.Signal(syscall.SIGUSR1)
	waitFor(t, log, "Received SIGUSR1")
	cmd.Process.Signal(syscall.SIGALRM)
	waitFor(t, log, `Received SIGALRM\ngoroutine \d+`)
	cmd.Process.Signal(syscall.SIGABRT)
	waitFor(t, log, `crashed by signal: 6\n(?s:.*)goroutine \d+ `)
	if err := cmd.Wait(); err == nil {
		t.Error("the exit code is that of success")
	}
}

func ping(port string) error {
	conn, err := net.Dial("tcp", "127.0.0.1:"+port)
	if err != nil {
		return err
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(testlimit.Patience))
	fmt.Fprintf(conn, "PING\r\n")
	buf := make([]byte, 7)
	if _, err := conn.Read(buf); err != nil || string(buf) != "+PONG\r\n" {
		return fmt.Errorf("PING: %q, %v", buf, err)
	}
	return nil
}

// Goal: a second start by mistake takes nothing from the server that runs. Method: the
// same configuration again, once with its port in use, once with a unix socket alone.
func TestSecondStart(t *testing.T) {
	dir := t.TempDir()
	for _, port := range []string{freePort(t), "0"} {
		socket, pidfile, log := filepath.Join(dir, "s"+port), filepath.Join(dir, "pid"+port), filepath.Join(dir, "log"+port)
		args := []string{"--dir", dir, "--port", port, "--bind", "127.0.0.1", "--save", "", "--unixsocket", socket, "--pidfile", pidfile, "--logfile", log}
		first := serverCommand(args...)
		if err := first.Start(); err != nil {
			t.Fatal(err)
		}
		defer first.Process.Kill()
		pid := strconv.Itoa(first.Process.Pid)
		waitFor(t, log, "Ready to accept connections")
		second := serverCommand(args...)
		if err := second.Run(); second.ProcessState.ExitCode() != 1 {
			t.Errorf("port %s: the second start ends with %v", port, err)
		}
		if text, err := os.ReadFile(pidfile); string(text) != pid+"\n" {
			t.Errorf("port %s: after a second start the pid file has %q, %v, want %s", port, text, err, pid)
		}
		c, err := net.Dial("unix", socket)
		if err != nil {
			t.Errorf("port %s: after a second start: %v", port, err)
			continue
		}
		fmt.Fprint(c, "shutdown nosave\r\n")
		io.Copy(io.Discard, c)
		c.Close()
		if err := first.Wait(); err != nil {
			t.Error(err)
		}
		for _, path := range []string{pidfile, socket} {
			if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("%s is left: %v", path, err)
			}
		}
	}
}

// The process shows what proc-title-template says, and its command line without it.
func TestProcessTitle(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux shows it")
	}
	shown := func(cmd *exec.Cmd) string {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", cmd.Process.Pid))
		if err != nil {
			t.Error(err)
		}
		line, _, _ := strings.Cut(string(text), "\x00")
		return strings.TrimRight(line, " ")
	}
	var cmd *exec.Cmd
	run := func(args ...string) *exec.Cmd {
		cmd = serverCommand(args...)
		return cmd
	}
	p := start(t, run, "--bind", "127.0.0.1", "--cluster-enabled", "yes", "--cluster-port", freePort(t))
	_, port, _ := net.SplitHostPort(p.c.RemoteAddr().String())
	if got, want := shown(cmd), os.Args[0]+" 127.0.0.1:"+port+" [cluster]"; got != want {
		t.Errorf("the title is %q, want %q", got, want)
	}
	if got := p.raw(t, "CONFIG", "SET", "proc-title-template", "mine {port} {tls-port}{unixsocket}"); got != "+OK\r\n" {
		t.Fatal(got)
	}
	if got := shown(cmd); got != "mine "+port+" 0" {
		t.Errorf("after CONFIG SET the title is %q", got)
	}
	long := strings.Repeat("x", 1<<20)
	if got := p.raw(t, "CONFIG", "SET", "proc-title-template", long); got != "+OK\r\n" || !strings.HasPrefix(long, shown(cmd)) {
		t.Errorf("a title longer than there is room for: %q, %.100q", got, shown(cmd))
	}
	if got := p.raw(t, "PING"); got != "+PONG\r\n" {
		t.Error(got)
	}
	start(t, run, "--bind", "127.0.0.1", "--set-proc-title", "no")
	if got := shown(cmd); got != os.Args[0] {
		t.Errorf("with set-proc-title no the command line is %q", got)
	}
}
