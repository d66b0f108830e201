package process

import (
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"runtime"
	"syscall"
)

// CatchSignals calls stop for each SIGTERM and SIGINT. stop reports whether a stop is
// already under way; then SIGINT ends the process by exit. SIGHUP and SIGPIPE are ignored.
// SIGUSR1 does no harm, since the log file is opened for every line. SIGALRM writes the stacks
// of all goroutines to the log, SIGQUIT ends the process with them.
func CatchSignals(log *slog.Logger, stop func(os.Signal) (again bool), exit func(code int)) (release func()) {
	signal.Ignore(syscall.SIGHUP, syscall.SIGPIPE)
	in := make(chan os.Signal, 4) // signals come from people; more of them in a moment say nothing new
	done := make(chan struct{})
	signal.Notify(in, syscall.SIGTERM, syscall.SIGINT, syscall.SIGUSR1, syscall.SIGALRM)
	go func() {
		defer close(done)
		for sig := range in {
			switch sig {
			case syscall.SIGUSR1:
				log.Info("Received SIGUSR1: nothing to do, because the log file is reopened for every line")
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

// CatchCrashes logs a signal that somebody sent to make the process crash. The runtime then
// ends it with the stacks of all goroutines. A fault of the program's own is a panic, which
// does not come here.
func CatchCrashes(log *slog.Logger, version string) (release func()) {
	in := make(chan os.Signal, 1) // the first one ends the process
	done := make(chan struct{})
	signal.Notify(in, syscall.SIGABRT, syscall.SIGSEGV, syscall.SIGBUS, syscall.SIGFPE, syscall.SIGILL)
	go func() {
		defer close(done)
		for sig := range in {
			log.Warn(fmt.Sprintf("Skein %s crashed by signal: %d", version, sig))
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

// Pause stops the process with SIGSTOP, and returns after SIGCONT.
func Pause(log *slog.Logger) {
	woken := make(chan os.Signal, 1)
	signal.Notify(woken, syscall.SIGCONT)
	defer signal.Stop(woken)
	log.Warn("The process is suspended by a DEBUG command. Send SIGCONT to resume it")
	syscall.Kill(os.Getpid(), syscall.SIGSTOP)
	<-woken
}

// Crash ends the process with SIGSEGV (DEBUG SEGFAULT). It does not return.
func Crash() {
	syscall.Kill(syscall.Getpid(), syscall.SIGSEGV)
	select {}
}
