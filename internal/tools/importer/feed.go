package importer

import (
	"context"
	"errors"
	"fmt"

	"github.com/skeindb/skein/internal/base/client"
)

// feed tells a shard which of its keys change: a replicationFeed or a trackingFeed. It reports
// all changes from the moment at which it was opened.
type feed interface {
	// run marks changed keys until the connection ends.
	run(ctx context.Context) error
	// catchUp waits until all changes made before the call are marked.
	catchUp(ctx context.Context) error
}

// openFeed gives a shard the best feed that its server allows.
func (r *round) openFeed(s *shard) error {
	if !r.t.noReplication {
		f, err := openReplication(r.ctx, s)
		if err == nil {
			f.onWrite = r.missingCommandReporter(s)
			s.feed = f
			r.t.say("Following %s as a replica.", s.addr)
			return nil
		}
		if !client.Refused(err) && !errors.Is(err, errNoPartialSync) {
			return err
		}
		if r.from.isTarget {
			return final{fmt.Errorf("%w; add --no-replication to copy all keys during the pause", err)}
		}
		r.t.say("Following %s by client tracking, because replication is not possible: %v", s.addr, err)
	}
	f, err := openTracking(r.ctx, s)
	if err == nil {
		s.feed = f
	}
	return err
}

// replicated reports whether the shard's feed is its replication stream.
func (s *shard) replicated() bool {
	_, ok := s.feed.(*replicationFeed)
	return ok
}
