package follow

import (
	"errors"

	"github.com/skeindb/skein/internal/base/reasons"
	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/durable/repl/local"
)

// errSilent is the cause of a link that pulse has ended.
var errSilent = errors.New("the primary has sent nothing for repl-timeout")

// failed records the error that has ended an attempt to sync. code is LinkFailed if the primary has not accepted
// the request. Only the follower's goroutine calls it.
func (f *Follower) failed(err error, code reasons.Code) {
	next := local.NewFailure(err, code)
	if last := f.failure.Load(); last != nil && (last.Code == reasons.LinkFailed) == (code == reasons.LinkFailed) {
		next.Attempts += last.Attempts
	}
	f.failure.Store(next)
}

// accepted forgets a failure to connect, when the primary has accepted a request. Other failures may come
// again, so they stay until the stream flows.
func (f *Follower) accepted() {
	if last := f.failure.Load(); last != nil && last.Code == reasons.LinkFailed {
		f.failure.Store(nil)
	}
}

func (f *Follower) collectFailure(s *stats.Set) {
	if last := f.failure.Load(); last != nil {
		s.Gauge("master_sync_failures", stats.Int(last.Attempts), "Attempts to sync with the primary that have failed in a row. The field is missing while the link is up.")
		last.CollectAs(s, "master_sync_")
	}
}
