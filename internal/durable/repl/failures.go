package repl

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/base/reasons"
	"github.com/skeindb/skein/internal/base/stats"
)

// When a sync fails, one side knows why, and the other only sees the connection end. So each side keeps the
// errors that it knows, INFO shows them, and "skein status" chooses.

// errSilent is the cause of a link that pulse has ended.
var errSilent = errors.New("the primary has sent nothing for repl-timeout")

// syncFailure is why a replica is not in sync. It is never changed.
type syncFailure struct {
	text     string
	code     reasons.Code
	attempts int // that have failed in a row; counted only by the replica
}

// maxFailureText is the length to which the text of an error is cut.
const maxFailureText = 500

func newSyncFailure(err error, code reasons.Code) *syncFailure {
	if disk.IsFull(err) {
		code = reasons.DiskFull
	}
	text := strings.Map(func(r rune) rune {
		if r < ' ' || r == '=' { // clients take a line of INFO with "=" for a list of pairs
			return ' '
		}
		return r
	}, strings.ReplaceAll(err.Error(), "repl: ", ""))
	if len(text) > maxFailureText {
		text = strings.ToValidUTF8(text[:maxFailureText], "") + "..."
	}
	return &syncFailure{text: text, code: code, attempts: 1}
}

// failed records the error that has ended an attempt to sync. code is LinkFailed if the primary has not accepted
// the request. Only the follower's goroutine calls it.
func (f *follower) failed(err error, code reasons.Code) {
	next := newSyncFailure(err, code)
	if last := f.failure.Load(); last != nil && (last.code == reasons.LinkFailed) == (code == reasons.LinkFailed) {
		next.attempts += last.attempts
	}
	f.failure.Store(next)
}

// accepted forgets a failure to connect, when the primary has accepted a request. Other failures may come
// again, so they stay until the stream flows.
func (f *follower) accepted() {
	if last := f.failure.Load(); last != nil && last.code == reasons.LinkFailed {
		f.failure.Store(nil)
	}
}

func (f *follower) collectFailure(s *stats.Set) {
	if last := f.failure.Load(); last != nil {
		s.Gauge("master_sync_failures", stats.Int(last.attempts), "Attempts to sync with the primary that have failed in a row. The field is missing while the link is up.")
		last.collect(s, "master_sync_")
	}
}

func (f *syncFailure) collect(s *stats.Set, prefix string) {
	s.Text(prefix+"error", f.text)
	if f.code != reasons.None {
		s.Text(prefix+"error_code", f.code.String())
	}
}

// droppedReplicas lists the replicas whose last link this node has ended because of an error, oldest first.
// Repl.mu guards it.
type droppedReplicas []droppedReplica

type droppedReplica struct {
	name string // its node ID, or else its address
	*syncFailure
}

// maxDropped bounds that list, since a replica may never return.
const maxDropped = 16

// note replaces what is known of a replica. A nil failure removes it.
func (d *droppedReplicas) note(name string, failure *syncFailure) {
	*d = slices.DeleteFunc(*d, func(old droppedReplica) bool { return old.name == name })
	if failure != nil {
		*d = append((*d)[max(len(*d)+1-maxDropped, 0):], droppedReplica{name, failure})
	}
}

func (d droppedReplicas) collect(s *stats.Set) {
	for i, replica := range d {
		prefix := fmt.Sprintf("dropped_replica%d_", i)
		s.Text(prefix+"name", replica.name)
		replica.collect(s, prefix)
	}
}

// fail records why this node is about to end a replica's link.
func (p *peer) fail(err error) {
	p.r.mu.Lock()
	defer p.r.mu.Unlock()
	p.failLocked(err)
}

// failLocked is fail for a caller that holds r.mu. The first error counts.
func (p *peer) failLocked(err error) {
	if p.isSide && p.other != nil {
		p = p.other
	}
	if p.failure == nil {
		p.failure = newSyncFailure(err, reasons.None)
	}
}

// noteOutcomeLocked is called when a replica has come online, and when its link has ended. The caller holds r.mu.
func (p *peer) noteOutcomeLocked() {
	switch {
	case p.observer, p.rdbOnly, p.isSide:
	case p.nodeID != "":
		p.r.dropped.note(printable(p.nodeID), p.failure)
	default:
		p.r.dropped.note(printable(p.nameLocked()), p.failure)
	}
}
