package server

import (
	"context"
	"time"

	"github.com/skeindb/skein/internal/command/gate"
)

// A script that waits for the port of an empty server expects its first command to work. The ports open before the
// files are read or created, so commands wait through a short start instead of getting LOADING. By then the other
// ports are open too. A long start answers LOADING before they are.

const (
	shortStart = 100 * time.Millisecond
	// emptyStart is the limit if there is nothing to load and no node to ask. Creating the files takes several fsyncs.
	emptyStart = 5 * time.Second
	// emptyFiles is more than the size of data files without keys.
	emptyFiles = 512
)

// beginShortStart makes commands wait until end is called, or the start turns out to be a long one.
func (s *Server) beginShortStart(ctx context.Context) (end func()) {
	ctx, end = context.WithTimeout(ctx, emptyStart)
	s.engine.BeginPause(gate.ShortStart, gate.Forever, false)
	s.wg.Go(func() {
		defer s.engine.Gates.Resume(gate.ShortStart)
		for empty := true; empty; {
			select {
			case <-ctx.Done():
				return
			case <-time.After(shortStart):
			}
			empty = s.data.Progress.Status().TotalBytes <= emptyFiles && (s.bus == nil || len(s.bus.View().Nodes) == 1)
		}
	})
	return end
}
