package engine

import (
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/effects"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/command/hotkeys"
	"github.com/skeindb/skein/internal/command/meter"
	"github.com/skeindb/skein/internal/command/monitor"
	"github.com/skeindb/skein/internal/data/store"
)

// This file reports finished commands to the meter, the slow log and HOTKEYS.

// countCall records a call that has run, and how long it took. t is the meter's own, or belongs to a script.
func (s *Session) countCall(t *meter.Counts, spec *command.Spec, argv [][]byte, d time.Duration) {
	s.meter.TurnTo(t, spec)
	s.meter.Count(t, d)
	if s.ctx.Failed {
		s.countFailure(t, spec)
	}
	s.noteSlow(spec, argv, d)
}

func (s *Session) countFailure(t *meter.Counts, spec *command.Spec) {
	c := &s.ctx
	t.CountFailure()
	if !c.ErrorCounted {
		s.meter.Lane().CountError(c.ErrorText)
	}
	s.failed(spec, c.ErrorText, c.Cause != command.CauseData)
}

// countParked counts a call that was blocked and has now ended. Its error, if there was one,
// is counted already.
func (s *Session) countParked(p *parked) {
	s.meter.Lane().CountCall(p.spec, int64(p.spent))
	s.Client.Shown.Ran.Add(1)
}

// noteSlow reports a finished command to the slow log if it took long.
func (s *Session) noteSlow(spec *command.Spec, argv [][]byte, d time.Duration) {
	if thr := s.e.slowMicros(); thr >= 0 && int64(d) >= thr*1000 && spec.Flags&command.SkipSlowlog == 0 {
		if !s.Client.Rule().Original && s.terms.Gates&gate.Loading != 0 {
			return // it is replayed from the append-only file
		}
		addr, name := s.Origin()
		s.e.slowlog.Add(s.ctx.Now, int64(d)/1000, monitor.Redact(spec, argv), addr, name)
	}
}

func (e *Engine) slowMicros() int64 {
	if e.slowlog == nil {
		return -1
	}
	return e.slowlog.ThresholdMicros()
}

// publishCounts lets INFO and CLIENT LIST see the commands so far.
func (s *Session) publishCounts() {
	m := &s.meter
	commands, changes := m.Unpublished()
	if spec := m.Calls().Spec(); spec != nil {
		s.Client.Shown.LastCmd.Store(spec)
	}
	if commands != 0 {
		s.Client.Shown.Ran.Store(s.Client.Shown.Ran.Load() + commands) // no other goroutine writes it
	}
	if changes != 0 {
		s.effects.Pending.NoteChanged()
	}

	if s.script != nil {
		s.script.foldCalls()
	}
	m.Publish(&s.ctx)
	if commands != 0 {
		s.Client.Shown.RunTime.Store(m.RunTime())
	}
}

// mayBeDashboard reports whether noteDashboard is needed. A dashboard's name sets NoTouch, so other clients need not be asked.
func (s *Session) mayBeDashboard() bool { return s.ctx.NoTouch || s.meter.Dashboard() }

// noteDashboard tells the meter whether the next commands are a dashboard's. A link may carry those between others.
func (s *Session) noteDashboard() {
	var dashboard bool
	if p := s.Client.Proxy(); p != nil && p.IsNamed != nil {
		dashboard = p.IsNamed(resp.DashboardName)
	} else {
		dashboard = s.Client.Name() == resp.DashboardName
	}
	if dashboard != s.meter.Dashboard() {
		s.publishCounts()
		s.meter.SetDashboard(dashboard)
	}
}

// countCost counts the command that has run for HOTKEYS. mark is where its reply begins.
func (s *Session) countCost(costs *hotkeys.Costs, argv [][]byte, mark replyMark, nanos int64) {
	costs.Add(s.ctx.Keys, argv, nanos, int64(resp.CommandSize(argv))+max(s.replies.since(mark), 0))
}

// countSlot adds the command that has run to the statistics of its slot. mark is where
// its reply begins, nanos the time it took. Refused commands do not count.
// Queued commands have been counted by queueCommand, and blocked ones are counted when they
// are answered.
func (s *Session) countSlot(st *[store.Slots]meter.SlotUsage, spec *command.Spec, argv [][]byte, mark replyMark, nanos int64) {
	c := &s.ctx
	if s.meter.Skipped() {
		return
	}
	slot, in, logged := -1, resp.CommandSize(argv), 0
	if runsQueue(spec) {
		slot = s.queue.Slot()
		in += len(effects.Multi)
		logged = effects.EntrySize(s.effects.Gathered())
	} else if len(c.Keys) > 0 {
		slot = int(c.Keys[0].Slot)
		logged = effects.EntrySize(c.NEffects, len(c.Effects))
	} else if spec.Program != nil && s.script != nil { // a script counts for the first key that it has used
		slot, s.script.home = s.script.home, -1
	}
	if slot < 0 {
		return
	}
	u := &st[slot]
	u.Nanos.Add(nanos)
	u.In.Add(int64(in))
	out := int64(0)
	if s.Client.Special&clients.SpecialReply == 0 && s.Client.Rule().Original { // otherwise nobody gets the reply
		out = s.replies.since(mark)
	}
	if logged > 0 && s.e.Node != nil {
		out += int64(logged) * int64(s.e.Node.Replicas())
	}
	u.Out.Add(out)
}

// countQueued adds the bytes of a command that MULTI has queued.
func (s *Session) countQueued(argv [][]byte, keys []command.Key) {
	if st := s.e.SlotStats.On(); st != nil && len(keys) > 0 {
		st[keys[0].Slot].In.Add(int64(resp.CommandSize(argv)))
	}
}
