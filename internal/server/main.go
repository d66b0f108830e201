package server

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"github.com/skeindb/skein/internal/base/compat"
	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/base/logfmt"
	"github.com/skeindb/skein/internal/base/procs"
	"github.com/skeindb/skein/internal/server/confcheck"
	"github.com/skeindb/skein/internal/server/process"
)

// Main is the program skein-server. args are the arguments after the program's name, in the
// form that redis-server takes; the result is the exit code. It reads the configuration,
// sets up the process, and leaves the rest to Run.
func Main(args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	if code, done := information(args, stdout, stderr); done {
		return code
	}
	for i, a := range args {
		args[i] = strings.Clone(a) // the process title will overwrite them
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
	if err := confcheck.Loader().Load(cfg, cl, bytes.NewReader(input)); err != nil {
		var le *config.LoadError
		if errors.As(err, &le) {
			if cfg.File != "" {
				fmt.Fprintln(stderr, "Cannot start with", cfg.File)
			}
			io.WriteString(stderr, le.Block(RedisVersion(os.Args[0])))
		} else {
			log.Warn(err.Error())
		}
		return 1
	}
	if err := process.StartLog(cfg, sink); err != nil {
		le := config.LoadError{Reason: errors.New("Can't open the log file: " + config.Strerror(err))}
		io.WriteString(stderr, le.Block(cfg.RedisVersion.Get()))
		return 1
	}

	if err := process.StartSyslog(cfg, sink, "", ""); err != nil {
		log.Warn("syslog-enabled has no effect", "err", err)
	}
	variant := image(os.Getenv(ImageVariable))
	if err := variant.prepare(cfg, disk.OS{}); err != nil {
		log.Warn(err.Error())
		if cfg.LogFile.Get() != "" {
			fmt.Fprintln(stderr, err)
		}
		return 1
	}
	supervised := process.Supervised(cfg, log)
	background := cfg.Daemonize.Get() && !supervised
	if background && !process.IsDaemon() {
		if err := process.Daemonize(input); err != nil {
			log.Warn("Can't daemonize", "err", err)
			return 1
		}
		return 0
	}
	sink.ReportCrashes()
	defer process.CatchCrashes(log, Version)()
	log.Warn("oO0OoO0OoO0Oo Skein is starting oO0OoO0OoO0Oo")
	log.Warn(fmt.Sprintf("Skein version=%s, redis_version=%s, bits=64, commit=%s, pid=%d, just started", Release(), cfg.RedisVersion.Get(), commit(), os.Getpid()))
	if len(args) == 0 {
		log.Warn("Warning: no config file specified, using the default config. In order to specify a config file use skein-server /path/to/redis.conf")
	} else {
		log.Warn("Configuration loaded")
	}

	process.RaiseFileLimit(cfg, log)
	process.SetAffinity(cfg, log)
	procs.Own(true)
	disk.UseSecondProcessor()
	if background && cfg.PidFile.Get() == "" {
		if err := cfg.Assign("pidfile", "/var/run/redis.pid"); err != nil {
			panic(err)
		}
	}
	pid := process.PIDFile{Log: log}
	if path := cfg.PidFile.Get(); path != "" {
		pid.Path = cfg.Path(path)
	}
	defer pid.Remove()
	program := strings.Join(os.Args[:max(len(os.Args)-len(args), 1)], " ")
	process.FollowTitle(cfg, program)

	sink.SetRole(logfmt.Primary)
	node, err := New(cfg, log)
	if err == nil {
		node.memory.UseCgroupLimit(process.FileLimit())
		node.saver.WarnOfDir()
		cfg.OnChanges(func([]config.Change) error { node.saver.WarnOfDir(); return nil }, "dir", "save")
		node.Listening = func() {
			pid.Write()
			showLogo(cfg, log, stdout)
			log.Warn("Server initialized")
		}
		node.shutdown.Exec = process.Restart
		exit := func(code int) {
			node.saver.RemoveUnfinished()
			pid.Remove()
			os.Exit(code)
		}
		node.shutdown.Exit = func() {
			node.listeners.Close() // a client that sees its connection end must not get another
			exit(0)
		}
		defer process.CatchSignals(log, node.shutdown.Signal, exit)()
		node.StatusChanged = func(status string) {
			process.NotifySystemd("STATUS="+status+"\n", supervised) // a failure shows when the node is ready
		}
		err = node.Run(context.Background(), func() {
			log.Info(statusReady)
			if err := process.NotifySystemd("STATUS="+node.status()+"\nREADY=1\n", supervised); err != nil {
				log.Warn("Can't tell systemd that the server is ready", "err", err)
			}
		})
	}
	if err == nil && node.shutdown.Restarting() {
		err = process.Restart()
	}
	if err != nil {
		log.Warn(variant.explain(cfg, err).Error())
		return 1
	}
	process.NotifySystemd("STOPPING=1\n", supervised) // systemd sees the exit anyway
	log.Warn(compat.ExitLogLine(cfg.Valkey()))
	return 0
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
		return process.CheckSystem(stdout), true
	default:
		return 0, false
	}
	return 0, true
}

const usage = `Usage: skein-server [/path/to/redis.conf] [options] [-]
       skein-server -                    read the configuration from standard input
       skein-server -v | --version
       skein-server -h | --help
       skein-server --check-system       look for harmful operating system settings

Options are directives of the configuration file with two dashes:
       skein-server --port 7777 --replicaof 127.0.0.1 8888
       skein-server /etc/redis.conf --loglevel verbose
       echo 'maxmemory 128mb' | skein-server -
`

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
`, Release(), cfg.RedisVersion.Get(), commit(), mode, port, os.Getpid())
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
