package server

import (
	"cmp"
	"context"
	"time"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/durable/provenance"
	"github.com/skeindb/skein/internal/server/dataload"
)

// A restarted primary may have to wait for other nodes, which may be started only once it is ready.
// So it reports that it is ready while it waits, and says what for.

const statusReady = "Ready to accept connections"

// status returns one line that says whether the node serves its data.
func (s *Server) status() string {
	if s.bus == nil {
		return statusReady
	}
	v := s.bus.View()
	if !v.Recovery.Active {
		return statusReady
	}
	return "Not serving yet: " + cmp.Or(v.SafeRefusal(), v.Reason).Text
}

// awaitRecovery returns when a milestone of the recovery is reached, or ctx ends. It keeps the status up to date meanwhile.
func (s *Server) awaitRecovery(ctx context.Context, milestone <-chan struct{}) {
	t := s.env.Clock.NewAlignedTicker(time.Second)
	defer t.Stop()
	for reached := false; !reached; {
		select {
		case <-milestone:
			reached = true
		case <-t.C:
		case <-ctx.Done():
			return
		}
		if s.StatusChanged != nil {
			s.StatusChanged(s.status())
		}
	}
}

// settle makes the loaded data the node's own, if its recovery is over, and reports whether it is.
func (s *Server) settle(data *dataload.Data) bool {
	if s.bus != nil {
		select {
		case <-s.bus.Recovered():
		default:
			return false
		}
		v := s.bus.View()
		if v.Myself().Flags.Has(model.FlagPrimary) && (v.Recovery.Overruled || s.aside.Origin() == provenance.Restored) {
			data.Accept()
		}
	}
	s.aside.Settled()
	return true
}
