// Package rig has what the benchmarks share: their common flags, servers on loopback that end with
// the benchmark, profiles, and Markdown tables.
package rig

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Rig is one run of a benchmark.
type Rig struct {
	Flags *flag.FlagSet
	// Skein is the program under test, and Peers are those that it is compared with.
	Skein Program
	Peers []Program
	// ServerCores and ClientCores are lists of CPUs for taskset; "" means all.
	ServerCores, ClientCores string
	// Quick and Profile are the flags of these names.
	Quick, Profile bool
	// Dir is a temporary folder, which is removed at the end.
	Dir string

	args  []string
	mu    sync.Mutex
	procs []*Process
	ended bool
}

// Program is a server's binary.
type Program struct {
	Name    string // such as "Valkey 9.1.0"
	Version string // what the program says about itself
	argv    []string
}

// Path returns the path of the binary.
func (p Program) Path() string { return p.argv[0] }

// Under returns p to be started through a wrapper, such as nice.
func (p Program) Under(wrapper ...string) Program {
	p.argv = slices.Concat(wrapper, p.argv)
	return p
}

// With returns p to be started with more directives.
func (p Program) With(args ...string) Program {
	p.argv = slices.Concat(p.argv, args)
	return p
}

// Is reports whether the program's name begins with a text, such as "Valkey" or "Redis 8".
func (p Program) Is(prefix string) bool { return strings.HasPrefix(p.Name, prefix) }

// failure is the panic with which a benchmark gives up.
type failure struct{ error }

// Check ends the benchmark if err is not nil. Only the benchmark's main goroutine and those of Together may call it.
func Check(err error) {
	if err != nil {
		panic(failure{err})
	}
}

// Must returns v, or ends the benchmark if err is not nil.
func Must[T any](v T, err error) T {
	Check(err)
	return v
}

// Together calls f for all items at the same time, and waits for the calls.
func Together[T any](items []T, f func(i int, item T)) {
	panics := make(chan any, len(items))
	for i, item := range items {
		go func() {
			defer func() { panics <- recover() }()
			f(i, item)
		}()
	}
	for range items {
		if p := <-panics; p != nil {
			panic(p)
		}
	}
}

var started = time.Now()

// Progress prints a line that is not a result.
func Progress(format string, args ...any) {
	fmt.Fprintf(os.Stderr, "[%3.0f s] %s\n", time.Since(started).Seconds(), fmt.Sprintf(format, args...))
}

// Main runs a benchmark and returns the exit code. It ends all processes that the benchmark has
// started, also after a failure or a signal.
func Main(name string, args []string, run func(*Rig)) (code int) {
	r := &Rig{Flags: flag.NewFlagSet("bench "+name, flag.ExitOnError), args: args, ServerCores: "0", ClientCores: "1"}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go func() {
		<-signals
		r.close()
		os.Exit(130)
	}()
	defer func() {
		r.close()
		if p := recover(); p != nil {
			f, ok := p.(failure)
			if !ok {
				panic(p)
			}
			fmt.Fprintf(os.Stderr, "bench %s: %v\n", name, f.error)
			code = 1
		}
	}()
	run(r)
	return 0
}

// Parse adds the common flags, reads the command line, and prints what is measured. quick holds
// the arguments that --quick stands for; nil means that there is no such flag.
func (r *Rig) Parse(quick ...string) {
	fs := r.Flags
	skein := fs.String("skein", "bin/skein", "Skein's binary")
	var peers []string
	fs.Func("peer", "another server's binary; may be given again, and may be an older skein-server (default: Redis 8.8 and Valkey in $PEERS, or else redis-server)",
		func(path string) error {
			peers = append(peers, path)
			return nil
		})
	alone := fs.Bool("alone", false, "measure only Skein")
	fs.StringVar(&r.ServerCores, "server-core", r.ServerCores, "the CPUs of the servers")
	fs.StringVar(&r.ClientCores, "client-core", r.ClientCores, "the CPUs of the clients")
	if quick != nil {
		fs.BoolVar(&r.Quick, "quick", false, "short for "+strings.Join(quick, " "))
	}
	fs.Parse(r.args)
	if r.Quick {
		fs.Parse(quick)
		peers = nil
		fs.Parse(r.args) // flags that were given win
	}
	if fs.NArg() > 0 {
		Check(fmt.Errorf("unexpected argument %q", fs.Arg(0)))
	}
	if runtime.GOOS != "linux" {
		Check(errors.New("the benchmarks need Linux, for /proc and taskset"))
	}
	r.Dir = Must(os.MkdirTemp("", "skein-bench-"))

	path := Must(filepath.Abs(*skein))
	r.Skein = Program{Name: "Skein", Version: output(path, "version"), argv: []string{path, "server"}}
	if peers == nil && !*alone {
		peers = []string{"redis-server"}
		if dir := os.Getenv("PEERS"); dir != "" {
			peers = []string{filepath.Join(dir, "redis-server-8.8"), filepath.Join(dir, "valkey-server")}
		}
	}
	for _, p := range peers {
		version := output(p, "--version")
		name := regexp.MustCompile(`^(\w+) server v=([0-9.]+).*`).ReplaceAllString(version, "$1 $2")
		if strings.Contains(filepath.Base(p), "skein") {
			name = "other Skein" + strings.Replace(regexp.MustCompile(`skein-[0-9.]+`).FindString(version), "skein-", " ", 1)
		}
		r.Peers = append(r.Peers, Program{Name: name, Version: version, argv: []string{p}})
	}
	Progress("%s with %s; load %s", fs.Name(), strings.Join(r.Names(), ", "), strings.Fields(readFile("/proc/loadavg"))[0])
}

// Machine describes the hardware and the kernel.
func Machine() string {
	cpus, kind := readFile("/proc/cpuinfo"), "machine"
	if strings.Contains(cpus, " hypervisor") {
		kind = "virtual machine"
	}
	model := regexp.MustCompile(`model name\s*: (.*)|\z`).FindStringSubmatch(cpus)[1]
	return fmt.Sprintf("a %s with %d cores (%s), %.0f GB and Linux %s", kind, runtime.NumCPU(), cmp.Or(model, runtime.GOARCH),
		NumberAfter(readFile("/proc/meminfo"), "MemTotal:")/(1<<20), regexp.MustCompile(`^\d+\.\d+`).FindString(readFile("/proc/sys/kernel/osrelease")))
}

// ProfileFlag adds --profile.
func (r *Rig) ProfileFlag(usage string) {
	r.Flags.BoolVar(&r.Profile, "profile", false, usage+"; needs perf")
}

// NeedPeer ends a benchmark that has nothing to say without a peer, if there is none.
func (r *Rig) NeedPeer() {
	if len(r.Peers) == 0 {
		Check(errors.New("this benchmark needs a peer"))
	}
}

// Programs returns Skein and then the peers.
func (r *Rig) Programs() []Program { return append([]Program{r.Skein}, r.Peers...) }

// Names returns the names of Programs.
func (r *Rig) Names() (names []string) {
	for _, p := range r.Programs() {
		names = append(names, p.Name)
	}
	return names
}

// PinSelf moves this process to the clients' CPUs, for benchmarks that are their own client.
func (r *Rig) PinSelf() {
	if r.ClientCores != "" {
		output("taskset", "-a", "-cp", r.ClientCores, strconv.Itoa(os.Getpid()))
		runtime.SetDefaultGOMAXPROCS()
	}
}

// Client runs a program on the clients' CPUs and returns its output.
func (r *Rig) Client(argv ...string) string { return output(pinned(r.ClientCores, argv)...) }

func pinned(cores string, argv []string) []string {
	if cores == "" {
		return argv
	}
	return append([]string{"taskset", "-c", cores}, argv...)
}

func output(argv ...string) string {
	out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput()
	if err != nil {
		Check(fmt.Errorf("%.200s: %w\n%s", strings.Join(argv, " "), err, out[max(0, len(out)-1000):]))
	}
	return strings.TrimSpace(string(out))
}

func readFile(path string) string { return string(Must(os.ReadFile(path))) }

// Process is a program that runs in the background.
type Process struct {
	PID  int
	cmd  *exec.Cmd
	done chan struct{}
	err  error // set before done is closed
}

// Spawn starts a program, whose output goes to a file, or nowhere if log is "".
func (r *Rig) Spawn(log string, argv ...string) *Process {
	cmd := exec.Command(argv[0], argv[1:]...)
	if log != "" {
		f := Must(os.Create(log))
		defer f.Close()
		cmd.Stdout, cmd.Stderr = f, f
	}
	return r.SpawnCommand(cmd)
}

// SpawnCommand starts a command. If that has its own process group, the group ends with it.
func (r *Rig) SpawnCommand(cmd *exec.Cmd) *Process {
	p := &Process{cmd: cmd, done: make(chan struct{})}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ended {
		Check(errors.New("interrupted"))
	}
	Check(p.cmd.Start())
	p.PID, r.procs = p.cmd.Process.Pid, append(r.procs, p)
	go func() {
		p.err = cmd.Wait()
		if cmd.SysProcAttr != nil && cmd.SysProcAttr.Setpgid {
			syscall.Kill(-p.PID, syscall.SIGKILL)
		}
		close(p.done)
	}()
	return p
}

// Wait returns how the process has ended.
func (p *Process) Wait() error {
	<-p.done
	return p.err
}

// Signal sends a signal and waits for the process to end.
func (p *Process) Signal(s os.Signal) {
	p.cmd.Process.Signal(s)
	<-p.done
}

// Kill ends the process at once.
func (p *Process) Kill() { p.Signal(os.Kill) }

func (r *Rig) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ended = true
	for _, p := range r.procs {
		p.Kill()
	}
	os.RemoveAll(r.Dir)
}

// Await polls until a condition holds, and gives up after two minutes.
func Await(what string, done func() bool) {
	for end := time.Now().Add(2 * time.Minute); !done(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			Check(errors.New("waited in vain until " + what))
		}
	}
}
