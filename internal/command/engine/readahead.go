package engine

import (
	"slices"
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/effects"
	"github.com/skeindb/skein/internal/command/outage"
	"github.com/skeindb/skein/internal/data/store"
)

// linkPatience is how long the clients that share a link wait for values that only some of them need.
const linkPatience = 10 * time.Millisecond

// readAhead reads the values on the disk that some planned commands need, all at once, and lets other clients run meanwhile.
// It returns the command before which it should be called again. It is only a hint: a command reads by itself what this
// has missed, under its locks. The caller holds none.
func (s *Session) readAhead(from, to int) (next int) {
	if s.Client.Special&clients.SpecialAuth != 0 {
		return to
	}
	file, b, diverts := s.e.Store.Disk(), s.plans, s.mayDivert()
	if diverts && file.Slow() {
		s.gatherAhead(from, from+1)
		b.batch[from].stalls = file.Start(&b.ahead)
		b.ahead.Drop()
		return from + 1
	}

	next = s.gatherAhead(from, to)
	switch waits := !b.ahead.Empty() && file.Start(&b.ahead); {
	case !waits:
	case !diverts:
		s.wait(ForDisk, func() { file.Await(&b.ahead) })
	case !s.waitFor(ForDisk, func() bool { return file.AwaitFor(&b.ahead, linkPatience) }):
		return s.readAhead(from, to)
	}
	return next
}

// declineStalling keeps a command off a shared link if it would wait for a slow disk there. The other node sends it again on
// a private link. It reports whether it has declined the planned command.
func (s *Session) declineStalling(p *planned) bool {
	if !s.mayDivert() || len(s.ctx.Keys) == 0 || p.hasFlag(command.Blocking) {
		return false
	}
	s.declineWith(outage.CodeSlow.With("").Text)
	s.meter.Skip()
	return true
}

// gatherAhead fills plans.ahead, and returns the first command for whose values there is no room.
func (s *Session) gatherAhead(from, to int) (next int) {
	b, first := s.plans, s.db()
	r := aheadOf{plans: b, db: first, snapshot: s.e.Store.SnapshotRunning()}
	if s.e.Effects.Indexed() {
		r.indexer = s.e.Effects.Indexer
	}
	for next = from; next < to && !b.ahead.Full(); next++ {
		switch p := &b.batch[next]; {
		case p.inMemory && r.db == first:
		case p.spec == nil || !p.spec.ArityOK(len(p.argv)):
		case p.hasFlag(command.RunsQueue):
			s.queue.Each(func(spec *command.Spec, argv [][]byte) { r.add(&planned{spec: spec, argv: argv}) })
		default:
			r.add(p)
		}
	}
	return next
}

// aheadOf gathers the values that commands need.
type aheadOf struct {
	plans    *plans
	db       *store.DB // of the next command
	snapshot bool
	indexer  effects.Indexer // nil without indexes
}

// reindexes reports whether an index may read a value to which a command only gives another name or expiry.
// It takes each argument for a key, because EachKey would allocate.
func (r *aheadOf) reindexes(p *planned) bool {
	covered := func(arg []byte) bool { return r.indexer.Covers(r.db, arg) }
	return r.indexer != nil && p.hasFlag(command.KeepsValues) && slices.ContainsFunc(p.argv[1:], covered)
}

func (r *aheadOf) add(p *planned) {
	if p.hasFlag(command.SelectsDB) {
		if n, ok := command.ParseInt(p.argv[1]); ok && n >= 0 && n < int64(r.db.Store().DBs()) {
			r.db = r.db.Store().DB(int(n))
		}
		return
	}

	need := store.NeedsValue
	switch {
	case !p.spec.HasKeys():
		return
	case p.spec.ReadsValues(p.argv) || r.reindexes(p):
	case r.snapshot && p.hasFlag(command.Write):
		need = store.NeedsForSnapshot
	default:
		return
	}

	ahead, db, argv := &r.plans.ahead, r.db, p.argv
	if p.hasOneKey() {
		db.AddAhead(ahead, p.key.Slot, p.key.Hash, argv[p.key.Arg], need)
		return
	}
	p.spec.EachKey(argv, func(arg int, _ command.KeyFlags) {
		if k := command.MakeKey(arg, argv[arg]); !ahead.Full() {
			db.AddAhead(ahead, k.Slot, k.Hash, argv[arg], need)
		}
	})
}

func (p *planned) hasOneKey() bool {
	if !p.has {
		return false
	}
	first, last, step := p.keyRange()
	return last < first+step
}

// noteInMemory spares readAhead the commands whose only key TouchAhead has just found plain. of has the command of each touch.
func (b *plans) noteInMemory(db *store.DB, of []uint8) {
	for i, cmd := range of {
		p := &b.batch[cmd]
		p.inMemory = db.InMemory(&b.touches[i], p.argv[p.key.Arg]) && p.hasOneKey()
	}
}
