// Package process manages the operating system process of skein-server: running as a daemon, the
// pid file, systemd and upstart, signals, the log's destination, the process title, CPU affinity,
// the OOM score and the limit on open files.
//
// All of it affects the whole process. A node that is embedded in another program uses only
// OOMScore, and that only if oom-score-adj is set.
package process

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
)

// The environment variable that marks a process as the daemon.
const daemonMark = "SKEIN_DAEMONIZED"

// IsDaemon reports whether Daemonize started this process.
func IsDaemon() bool {
	_, yes := os.LookupEnv(daemonMark)
	return yes
}

// Daemonize starts this program again in a session of its own, detached from the terminal;
// then the caller exits. It does so because a Go program cannot fork. The new process gets
// the same arguments, and input, which was read from standard input, on its standard input.
func Daemonize(input []byte) error {
	exe, err := ownProgram()
	if err != nil {
		return fmt.Errorf("server: find own program: %w", err)
	}
	cmd := &exec.Cmd{Path: exe, Args: os.Args, Env: append(os.Environ(), daemonMark+"=1"), SysProcAttr: &syscall.SysProcAttr{Setsid: true}}
	w, err := cmd.StdinPipe()
	if err != nil {
		return fmt.Errorf("server: pipe: %w", err)
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	if _, err := w.Write(input); err != nil {
		return fmt.Errorf("server: hand over standard input: %w", err)
	}
	return w.Close()
}

// Restart replaces the process by this program with the same arguments. It returns only if
// that fails.
func Restart() error {
	exe, err := ownProgram()
	if err == nil {
		err = syscall.Exec(exe, os.Args, os.Environ())
	}
	return fmt.Errorf("server: restart: %w", err)
}

// ownProgram returns the path by which this program was called, which may be a link named redis-server. The
// kernel names a process after that path, and pidof and the agents of cluster managers look for the name.
func ownProgram() (string, error) {
	exe, err := os.Executable()
	if err != nil {
		return "", err
	}

	called, _ := exec.LookPath(os.Args[0]) // a relative one in PATH is an error, and will do
	a, errCalled := os.Stat(called)
	b, errExe := os.Stat(exe)
	if errCalled != nil || errExe != nil || !os.SameFile(a, b) { // the caller may choose any os.Args[0]
		return exe, nil
	}
	return called, nil
}
