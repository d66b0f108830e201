package process

import (
	"log/slog"
	"log/syslog"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/logfmt"
)

// StartSyslog also sends each line of the log to the system's log (syslog-enabled). An
// empty network means this machine's.
func StartSyslog(cfg *config.Config, sink *logfmt.Sink, network, addr string) error {
	if !cfg.SyslogEnabled.Get() {
		return nil
	}
	facility := syslog.LOG_USER
	if n := cfg.SyslogFacility.Get(); n > 0 { // local0 is 1
		facility = syslog.LOG_LOCAL0 + syslog.Priority(n-1)<<3
	}
	w, err := syslog.Dial(network, addr, facility|syslog.LOG_NOTICE, cfg.SyslogIdent.Get())
	if err != nil {
		return err
	}
	sink.SetCopy(func(l slog.Level, text string) {
		// A line that cannot be sent is still in the server's own log.
		switch {
		case l < logfmt.Verbose:
			w.Debug(text)
		case l < logfmt.Notice:
			w.Info(text)
		case l < logfmt.Warning:
			w.Notice(text)
		default:
			w.Warning(text)
		}
	})
	return nil
}

// StartLog writes the log to where the configuration says, and follows later changes.
func StartLog(cfg *config.Config, sink *logfmt.Sink) error {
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
