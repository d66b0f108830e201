package server

import (
	"context"
	"time"

	"github.com/skeindb/skein/internal/command/waits"
	"github.com/skeindb/skein/internal/server/memlimit"
	"github.com/skeindb/skein/internal/server/process"
)

// watchDelays measures the time in which the node does not get to run, and makes events of what delays its clients.
// It is not part of the cron, which may itself be waiting for a lock or a disk.
func (s *Server) watchDelays(ctx context.Context) {
	quota := memlimit.NewCPUQuota(process.FileLimit())
	defer quota.Close()
	clock := s.env.Clock.Unmoved()
	t := clock.NewAlignedTicker(cronEvery)
	defer t.Stop()

	due, read, warned := t.Due(), clock.Now(), false
	for {
		select {
		case <-ctx.Done():
			s.trail.Close(s.env.Clock.Now())
			return
		case <-t.C:
		}
		now := clock.Now()
		s.engine.Waits.NoteStall(now.Sub(due))
		due = t.Due()
		if now.Sub(read) < time.Second {
			continue
		}

		times, stopped, err := quota.Read(now.Sub(read))
		read = now
		if err != nil && !warned {
			warned = true
			s.Log.Warn("The CPU statistics of the control group cannot be read, so the node cannot tell whether a quota slows it down", "err", err)
		}
		if times > 0 {
			s.engine.Waits.NoteThrottled(times, stopped)
		}
		s.observer.NoteDelays(s.events, s.env.Clock.Now())
		s.trail.Tick(s.env.Clock.Now())
	}
}

// scriptRunning is waits.Ledger.ScriptRunning.
func (s *Server) scriptRunning(d time.Duration) (sender waits.Holder, running bool) {
	return s.functions.SlowSender(s.engine.Elapsed(), d.Milliseconds())
}
