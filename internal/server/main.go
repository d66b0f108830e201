package server

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/base/logfmt"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/acl"
	"github.com/skeindb/skein/internal/command/datatypes"
	"github.com/skeindb/skein/internal/command/engine"
)

// Main is the program skein-server. args are the arguments after the program's name, in the
// form that redis-server takes; the result is the exit code. It reads the configuration,
// sets up the process, and leaves the rest to Run.
func Main(args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	if code, done := information(args, stdout, stderr); done {
		return code
	}
	for i, a := range args {
		args[i] = strings.Clone(a) // titleArea will be overwritten
	}
	sink := logfmt.New(stdout)
	log := sink.Logger()

	cl := config.ParseCommandLine(args)
	var input []byte // kept for the daemon, which reads it again
	if cl.Stdin {
		log.Warn("Reading config from stdin")
		var err error
		if input, err = io.ReadAll(stdin); err != nil {
			fmt.Fprintln(stderr, err)
			return 1
		}
	}
	cfg := config.New()
	cfg.CalledAs(os.Args[0])
	if err := Loader().Load(cfg, cl, bytes.NewReader(input)); err != nil {
		var le *config.LoadError
		if errors.As(err, &le) {
			io.WriteString(stderr, le.Block(RedisVersion))
		} else {
			log.Warn(err.Error())
		}
		return 1
	}
	if err := startLog(cfg, sink); err != nil {
		le := config.LoadError{Reason: errors.New("Can't open the log file: " + config.Strerror(err))}
		io.WriteString(stderr, le.Block(RedisVersion))
		return 1
	}

	if err := startSyslog(cfg, sink, "", ""); err != nil {
		log.Warn("syslog-enabled has no effect", "err", err)
	}
	supervised := supervision(cfg, log)
	background := cfg.Daemonize.Get() && !supervised
	if background && !isDaemon() {
		if err := daemonize(input); err != nil {
			log.Warn("Can't daemonize", "err", err)
			return 1
		}
		return 0
	}
	sink.ReportCrashes()
	defer catchCrashes(log)()
	log.Warn("oO0OoO0OoO0Oo Skein is starting oO0OoO0OoO0Oo")
	log.Warn(fmt.Sprintf("Skein version=%s, redis_version=%s, bits=64, commit=%s, pid=%d, just started", Release(), RedisVersion, commit(), os.Getpid()))
	if len(args) == 0 {
		log.Warn("Warning: no config file specified, using the default config. In order to specify a config file use skein-server /path/to/redis.conf")
	} else {
		log.Warn("Configuration loaded")
	}

	raiseFileLimit(cfg, log)
	keepToCPUs(cfg, log)
	disk.UseSecondProcessor()
	if background && cfg.PidFile.Get() == "" {
		if err := cfg.Assign("pidfile", "/var/run/redis.pid"); err != nil {
			panic(err)
		}
	}
	pid := pidFile{log: log}
	if path := cfg.PidFile.Get(); path != "" {
		pid.path = cfg.Path(path)
	}
	defer pid.remove()
	program := strings.Join(os.Args[:max(len(os.Args)-len(args), 1)], " ")
	followTitle(cfg, titleArea(), program)

	sink.SetRole(logfmt.Primary)
	node, err := New(cfg, log)
	if err == nil {
		node.keepInContainer()
		node.Listening = func() {
			pid.write()
			showLogo(cfg, log, stdout)
			log.Warn("Server initialized")
		}
		node.exec = execSelf
		exit := func(code int) {
			node.saver.RemoveUnfinished()
			pid.remove()
			os.Exit(code)
		}
		node.Exit = func() { exit(0) }
		defer catchSignals(log, node.Signal, exit)()
		err = node.Run(context.Background(), func() {
			log.Info("Ready to accept connections")
			if err := notifySystemd("STATUS=Ready to accept connections\nREADY=1\n", supervised); err != nil {
				log.Warn("Can't tell systemd that the server is ready", "err", err)
			}
		})
	}
	if err == nil && node.again.Load() {
		err = execSelf()
	}
	if err != nil {
		log.Warn(err.Error())
		return 1
	}
	notifySystemd("STOPPING=1\n", supervised) // systemd sees the exit anyway
	log.Warn(lastWords(cfg))
	return 0
}

// lastWords returns the line by which tools that read the log tell an orderly end from a crash. They
// look for the name of the server that Skein stands in for.
func lastWords(cfg *config.Config) string {
	if cfg.Valkey() {
		return "Valkey is now ready to exit, bye bye..."
	}
	return "Redis is now ready to exit, bye bye..."
}

// Loader returns what reads the configuration of one node and checks what package config
// cannot judge.
func Loader() config.Loader {
	return config.Loader{Rename: new(renames).add, User: new(userLines).add, Module: refuseModule}
}

// information handles arguments that only print something and start no server.
func information(args []string, stdout, stderr io.Writer) (code int, done bool) {
	if len(args) == 0 {
		return 0, false
	}
	for _, a := range args {
		if a == "--sentinel" {
			fmt.Fprintln(stderr, "skein: sentinel mode is not built in; a Skein cluster fails over by itself")
			return 1, true
		}
	}
	switch args[0] {
	case "-v", "--version":
		fmt.Fprintln(stdout, VersionLine())
	case "-h", "--help":
		io.WriteString(stdout, usage)
	case "--test-memory":
		fmt.Fprintln(stderr, "skein: --test-memory is not built in; use a memory tester that runs without an operating system")
		return 1, true
	case "--check-system":
		return checkSystem(stdout), true
	default:
		return 0, false
	}
	return 0, true
}

const usage = `Usage: skein-server [/path/to/redis.conf] [options] [-]
       skein-server -                    read the configuration from standard input
       skein-server -v | --version
       skein-server -h | --help
       skein-server --check-system       look for settings of the system that hurt

Options are directives of the configuration file with two dashes:
       skein-server --port 7777 --replicaof 127.0.0.1 8888
       skein-server /etc/redis.conf --loglevel verbose
       echo 'maxmemory 128mb' | skein-server -
`

// userLines checks the user lines of a configuration while it is read, so that the error
// can name the line. It knows the names of all commands, but subcommands only of those on
// data; acl.ACL.Load checks again.
type userLines struct {
	seen  []string
	table *command.Table
}

func (l *userLines) add(line []string) error {
	if slices.Contains(l.seen, line[0]) {
		return fmt.Errorf("Error in user declaration '%s': %w", line[0], acl.ErrTwice)
	}
	l.seen = append(l.seen, line[0])
	if l.table == nil {
		l.table = command.NewTable(engine.Specs(), datatypes.Specs())
	}
	return acl.CheckLine(l.table, line)
}

// startLog writes the log to where the configuration says, and follows later changes.
func startLog(cfg *config.Config, sink *logfmt.Sink) error {
	if path := cfg.LogFile.Get(); path != "" {
		if err := sink.SetFile(cfg.Path(path)); err != nil {
			return err
		}
	}
	apply := func([]config.Change) error {
		levels := [...]slog.Level{
			config.LogDebug: logfmt.Debug, config.LogVerbose: logfmt.Verbose, config.LogNotice: logfmt.Notice,
			config.LogWarning: logfmt.Warning, config.LogNothing: logfmt.Nothing,
		}
		sink.SetLevel(levels[cfg.LogLevel.Get()])
		sink.SetFormat(logfmt.Format(cfg.LogFormat.Get()))
		sink.SetTimestamp(logfmt.Timestamp(cfg.LogTimestampFormat.Get()))
		return nil
	}
	cfg.OnChanges(apply, "loglevel", "log-format", "log-timestamp-format")
	return apply(nil)
}

// catchSignals calls stop for each SIGTERM and SIGINT. stop reports whether a stop is
// already under way; then SIGINT ends the process by exit. SIGHUP and SIGPIPE are ignored.
// SIGUSR1 does no harm, since the log file is opened for every line. SIGALRM writes the stacks
// of all goroutines to the log, SIGQUIT ends the process with them.
func catchSignals(log *slog.Logger, stop func(os.Signal) (again bool), exit func(code int)) (release func()) {
	signal.Ignore(syscall.SIGHUP, syscall.SIGPIPE)
	in := make(chan os.Signal, 4) // signals come from people; more of them in a moment say nothing new
	done := make(chan struct{})
	signal.Notify(in, syscall.SIGTERM, syscall.SIGINT, syscall.SIGUSR1, syscall.SIGALRM)
	go func() {
		defer close(done)
		for sig := range in {
			switch sig {
			case syscall.SIGUSR1:
				log.Info("Received SIGUSR1: the log file is opened anew for every line")
				continue
			case syscall.SIGALRM:
				stacks := make([]byte, 1<<20) // enough for a few thousand goroutines
				log.Warn("Received SIGALRM\n" + string(stacks[:runtime.Stack(stacks, true)]))
				continue
			case syscall.SIGINT:
				log.Warn("Received SIGINT scheduling shutdown...")
			default:
				log.Warn("Received SIGTERM scheduling shutdown...")
			}
			if stop(sig) && sig == syscall.SIGINT {
				log.Warn("You insist... exiting now.")
				exit(1)
			}
		}
	}()
	return func() {
		signal.Stop(in)
		close(in)
		<-done
	}
}

// catchCrashes logs a signal that somebody sent to make the process crash. The runtime then
// ends it with the stacks of all goroutines. A fault of the program's own is a panic, which
// does not come here.
func catchCrashes(log *slog.Logger) (release func()) {
	in := make(chan os.Signal, 1) // the first one ends the process
	done := make(chan struct{})
	signal.Notify(in, syscall.SIGABRT, syscall.SIGSEGV, syscall.SIGBUS, syscall.SIGFPE, syscall.SIGILL)
	go func() {
		defer close(done)
		for sig := range in {
			log.Warn(fmt.Sprintf("Skein %s crashed by signal: %d", Version, sig))
			signal.Reset(sig)
			syscall.Kill(os.Getpid(), sig.(syscall.Signal))
		}
	}()
	return func() {
		signal.Stop(in)
		close(in)
		<-done
	}
}

// showLogo prints the server's version, port and process id, as ASCII art if configured or
// on a terminal. Test harnesses wait for " PID: <pid>" in the art, and connect then.
func showLogo(cfg *config.Config, log *slog.Logger, stdout io.Writer) {
	mode, port := "standalone", cfg.Port.Get()
	if cfg.ClusterEnabled.Get() {
		mode = "cluster"
	}
	if port == 0 {
		port = cfg.TLSPort.Get()
	}
	onTerminal := cfg.LogFile.Get() == "" && isTerminal(stdout)
	if !cfg.AlwaysShowLogo.Get() && !onTerminal {
		log.Info(fmt.Sprintf("Running mode=%s, port=%d.", mode, port))
		return
	}
	art := fmt.Sprintf(`
      _        _
  ___| | _____(_)_ __
 / __| |/ / _ \ | '_ \     Skein %s, Redis %s (%s)
 \__ \   <  __/ | | | |    Running in %s mode
 |___/_|\_\___|_|_| |_|    Port: %d
                           PID: %d
`, Release(), RedisVersion, commit(), mode, port, os.Getpid())
	log.Info("Welcome" + strings.TrimRight(art, "\n"))
}

func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0 && filepath.Clean(f.Name()) != os.DevNull
}
