package follow

import (
	"fmt"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/reasons"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clients"
)

// If a command of the primary's stream cannot be executed here, for example one that only
// the primary's version has, the data sets differ. Redis counts such commands and goes
// on, and may one day promote a replica that lacks writes. Here the link ends, and the
// next one requests a full sync, after a pause of a second, which doubles each time that
// the next link soon ends in the same way. After a command that was not understood, the second
// pause is a minute: a full sync does not keep the primary from sending that command again.
//
// These commands are only counted and logged, and then skipped:
//
//   - commands about slots: the bus reports these too, and no snapshot would fix them
//   - commands of modules where rdb-module-data is skip: their data are left out anyway
//   - writes that failed because the data differs, on a replica that clients may write to
func (l *link) failed(f *clients.Failure) (skipped bool) {
	s := l.r.node.Settings()
	switch {
	case f.Spec != nil && f.Spec.Group == command.Cluster:
	case f.Spec == nil && s.SkipModules && ofModule(f.Name):
	case !f.Unclear && !s.ReadOnly:
	default:
		l.failure = f
		return false
	}
	if !l.told[f.Name] && len(l.told) < maxTold {
		if l.told == nil {
			l.told = make(map[string]bool)
		}
		l.told[f.Name] = true
		l.r.slog.Warn("== CRITICAL == A command from the primary failed; it and any further failing commands are skipped", "command", f.Name, "err", f.Text)
	}
	return true
}

// maxTold is how many logged commands are remembered.
const maxTold = 100

// ofModule reports whether an unknown command belongs to a module: by custom their names
// have a dot.
func ofModule(name string) bool { return strings.Contains(name, ".") }

// scheduleFullSync is called after a link, up since the given time, has ended because a command
// could not be executed. It delays the next connection, which then requests a full sync.
func (f *Follower) scheduleFullSync(fail *clients.Failure, up time.Time) {
	if f.resyncWait == 0 || f.r.clock.Since(up) > 10*f.resyncWait {
		f.resyncWait = f.r.retry
	}
	f.hold(f.resyncWait)
	f.lastFailure.Store(&failedCommand{name: fail.Name, retryAt: f.until})
	f.failed(fmt.Errorf("the primary's command %s could not be applied", fail.Name), reasons.None)
	f.r.slog.Warn(fmt.Sprintf("== CRITICAL == A command from the primary failed, so this replica lacks a write. A full sync will be requested in %v", f.resyncWait),
		"command", fail.Name, "err", fail.Text, "offset", f.r.log.Offset())

	f.resyncWait = min(2*f.resyncWait, refuseMost)
	if fail.Unclear {
		f.resyncWait = max(f.resyncWait, unclearRetries*f.r.retry)
	}
}

// unclearRetries is the second pause after a command that was not understood, in units of Replica.retry.
const unclearRetries = 60

// failedCommand is what INFO says about the last command that ended a link.
type failedCommand struct {
	name    string
	retryAt time.Time // of the full sync
}
