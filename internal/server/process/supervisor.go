package process

import (
	"fmt"
	"log/slog"
	"net"
	"os"
	"syscall"

	"github.com/skeindb/skein/internal/base/config"
)

// Supervised reports whether systemd or upstart supervises this process and expects
// messages from it.
func Supervised(cfg *config.Config, log *slog.Logger) bool {
	mode := cfg.Supervised.Get()
	if mode == config.SupervisedAuto {
		switch {
		case os.Getenv("UPSTART_JOB") != "":
			mode = config.SupervisedUpstart
		case os.Getenv("NOTIFY_SOCKET") != "":
			mode = config.SupervisedSystemd
		default:
			return false
		}
	}
	switch mode {
	case config.SupervisedSystemd:
		if os.Getenv("NOTIFY_SOCKET") == "" {
			log.Warn("systemd supervision requested, but NOTIFY_SOCKET not found")
			return false
		}
		log.Info("supervised by systemd - you MUST set appropriate values for TimeoutStartSec and TimeoutStopSec in your service unit.")
		return true
	case config.SupervisedUpstart:
		if os.Getenv("UPSTART_JOB") == "" {
			log.Warn("upstart supervision requested, but UPSTART_JOB not found")
			return false
		}
		log.Info("supervised by upstart, will stop to signal readiness")
		os.Unsetenv("UPSTART_JOB")
		syscall.Kill(os.Getpid(), syscall.SIGSTOP) // expect stop: upstart continues us
		return true
	}
	return false
}

// NotifySystemd sends a state to the service manager, and does nothing without one. A
// leading @ means an abstract socket, which package net also supports.
func NotifySystemd(state string, supervised bool) error {
	path := os.Getenv("NOTIFY_SOCKET")
	if path == "" || !supervised {
		return nil
	}
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		return fmt.Errorf("server: notify systemd: %w", err)
	}
	defer conn.Close()
	_, err = conn.Write([]byte(state))
	return err
}
