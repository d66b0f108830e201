// Package rig has what the benchmarks share: their common flags, servers on loopback that end with
// the benchmark, profiles, and Markdown tables.
package rig

import (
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
	// Quick, Profile and Write are the flags of these names.
	Quick, Profile, Write bool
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

// failure is the panic with which a benchmark gives up.
type failure struct{ error }

// Check ends the benchmark if err is not nil. Only the benchmark's main goroutine may call it.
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
	fs.Func("peer", "another server's binary; may be given again, and may be an older skein-server (default: redis-server, and the servers in $PEERS)",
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
		for _, name := range []string{"valkey-server", "redis-server"} {
			if p := filepath.Join(os.Getenv("PEERS"), name); os.Getenv("PEERS") != "" && exists(p) {
				peers = append(peers, p)
			}
		}
	}
	fmt.Println("Skein:", r.Skein.Version)
	for _, p := range peers {
		version := output(p, "--version")
		name := regexp.MustCompile(`^(\w+) server v=([0-9.]+).*`).ReplaceAllString(version, "$1 $2")
		if strings.Contains(filepath.Base(p), "skein") {
			name = "other Skein"
		}
		r.Peers = append(r.Peers, Program{Name: name, Version: version, argv: []string{p}})
		fmt.Printf("%s: %s\n", name, version)
	}
	model := regexp.MustCompile(`model name\s*: (.*)|\z`).FindStringSubmatch(readFile("/proc/cpuinfo"))[1]
	fmt.Printf("Machine: %s, %d cores, load %s, Linux %s\n", model, runtime.NumCPU(), strings.Fields(readFile("/proc/loadavg"))[0],
		strings.TrimSpace(readFile("/proc/sys/kernel/osrelease")))
}

// TableFlags adds --write and, if profile is not "", --profile with that description.
func (r *Rig) TableFlags(profile string) {
	r.Flags.BoolVar(&r.Write, "write", false, "put the tables into "+page)
	if profile != "" {
		r.Flags.BoolVar(&r.Profile, "profile", false, profile+"; needs perf")
	}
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

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// Process is a program that runs in the background.
type Process struct {
	PID  int
	cmd  *exec.Cmd
	done chan struct{}
}

// Spawn starts a program, whose output goes to a file, or nowhere if log is "".
func (r *Rig) Spawn(log string, argv ...string) *Process {
	p := &Process{cmd: exec.Command(argv[0], argv[1:]...), done: make(chan struct{})}
	if log != "" {
		f := Must(os.Create(log))
		defer f.Close()
		p.cmd.Stdout, p.cmd.Stderr = f, f
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ended {
		Check(errors.New("interrupted"))
	}
	Check(p.cmd.Start())
	p.PID, r.procs = p.cmd.Process.Pid, append(r.procs, p)
	go func() {
		p.cmd.Wait()
		close(p.done)
	}()
	return p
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

// Await polls until a condition holds, and gives up after ten minutes.
func Await(what string, done func() bool) {
	for end := time.Now().Add(10 * time.Minute); !done(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			Check(errors.New("waited in vain until " + what))
		}
	}
}
