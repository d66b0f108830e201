package calledoff

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/data/store"
)

const (
	// A target that has stalled may read the keys of a MIGRATE after the requests of the sweep. So passes are repeated,
	// at growing intervals, until they have found nothing for quietTime.
	quietTime = 2 * time.Second
	minPause  = 50 * time.Millisecond
	// longPause follows a pass for which no login had the rights, or which has spared copies.
	longPause = 10 * time.Second
	// silenceLimit ends a pass. It is long, because MIGRATE must wait while a DEL may still be carried out.
	silenceLimit = 30 * time.Second
	// replicaPatience is how long a pass, and so MIGRATE, waits for this node's replicas.
	replicaPatience = time.Second
	// How long Await waits for a target that has not answered, and for one that has.
	answerPatience = time.Second
	passPatience   = 5 * time.Second

	maxConns = 16
)

// sweep is the work on one slot. Sweeper.mu guards it.
type sweep struct {
	cancel     context.CancelFunc
	wake       chan struct{}
	next       *pass     // has not begun yet
	quietSince time.Time // the end of the first of the passes in a row that have succeeded, or of the last that has deleted
}

// hurry ends the pause before the next pass.
func (w *sweep) hurry() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// pass is one attempt to find and delete the copies.
type pass struct{ answered, done chan struct{} }

func newPass() *pass { return &pass{make(chan struct{}), make(chan struct{})} }

var (
	errNotLeading   = errors.New("this node is not the confirmed owner of the slot at the moment")
	errLoading      = errors.New("this node is loading its data")
	errMigrating    = errors.New("a MIGRATE of the slot is running")
	errUnreplicated = errors.New("this node's replicas have not acknowledged its keys")
	errSpared       = errors.New("this shard has restarted or failed over since the move began, so some of the copies may be newer than its own keys")
)

// Await returns a function that waits for one more pass over a slot, unless the target is slow. It returns nil if
// there is nothing to wait for. The caller of the function holds no slot locks.
func (s *Sweeper) Await(slot uint16) (wait func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.slots[slot]
	if st == nil || st.sweep == nil || s.view.DividedWith(int(slot)).Flags.Any(model.FlagFail|model.FlagPFail) {
		return nil
	}
	p := st.sweep.next
	st.sweep.hurry()

	return func() {
		select {
		case <-p.answered:
		case <-p.done:
		case <-s.o.Clock.After(answerPatience):
			return
		}
		select {
		case <-p.done:
		case <-s.o.Clock.After(passPatience):
		}
	}
}

// start begins the sweep of a slot. The caller holds mu.
func (s *Sweeper) start(slot uint16, st *slotState) {
	ctx, cancel := context.WithCancel(s.ctx)
	w := &sweep{cancel: cancel, wake: make(chan struct{}, 1), next: newPass()}
	st.sweep = w
	s.wg.Go(func() {
		s.run(ctx, slot, w)
		close(w.next.done) // only this goroutine changes next
	})
}

// run makes passes until ctx ends, which it does when a view shows the slot as swept.
func (s *Sweeper) run(ctx context.Context, slot uint16, w *sweep) {
	began, warned := s.o.Clock.Now(), false
	for {
		s.mu.Lock()
		p := w.next
		w.next = newPass()
		s.mu.Unlock()

		target, deleted, err := s.pass(ctx, slot, p)
		close(p.done)
		if ctx.Err() != nil {
			return
		}
		if errors.Is(err, errLoading) {
			began = s.o.Clock.Now()
		}
		if deleted > 0 {
			s.o.Log.Info("Deleted stale copies of keys at the target of a move that was called off", "slot", slot, "node", target, "keys", deleted)
		}
		lasting := denied(err) || errors.Is(err, errSpared)
		if err != nil && !warned && (lasting || s.o.Clock.Since(began) > quietTime) {
			warned = true
			s.o.Log.Warn("The target of a move that was called off may have copies of this node's keys. fix with --cluster-replace may prefer them",
				"slot", slot, "node", target, "err", err)
		}

		quiet := s.notePass(w, deleted, err)
		if quiet >= quietTime {
			s.o.Swept(model.Swept{Slot: int(slot), Node: target})
		}
		pause := min(max(quiet, minPause), quietTime)
		if lasting {
			pause = longPause
		}
		select {
		case <-ctx.Done():
			return
		case <-w.wake:
		case <-s.o.Clock.After(pause):
		}
	}
}

// notePass returns for how long the passes have found nothing.
func (s *Sweeper) notePass(w *sweep, deleted int, err error) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case err != nil:
		w.quietSince = time.Time{}
	case deleted > 0 || w.quietSince.IsZero():
		w.quietSince = s.o.Clock.Now()
	default:
		return s.o.Clock.Since(w.quietSince)
	}
	return 0
}

// denied reports whether the target has refused a login or a command for a reason that will last.
func denied(err error) bool { return client.HasCode(err, "NOPERM", "NOAUTH", "WRONGPASS", "ERR") }

// pass deletes the stale copies of a slot's keys once.
func (s *Sweeper) pass(ctx context.Context, slot uint16, p *pass) (target model.NodeID, deleted int, err error) {
	select {
	case s.turns <- struct{}{}:
		defer func() { <-s.turns }()
	case <-ctx.Done():
		return target, 0, ctx.Err()
	}

	s.mu.Lock()
	v, logins := s.view, []Login{func(ctx context.Context) (*client.Conn, error) { return s.o.Open(ctx, target) }}
	if st := s.slots[slot]; st != nil && st.login != nil { // masteruser may only be able to replicate
		logins = append(logins, st.login)
	}
	s.mu.Unlock()
	if s.loading() {
		return target, 0, errLoading
	}
	if !due(v, slot) {
		return target, 0, errNotLeading
	}

	at := visit{s: s, slot: slot, me: v.Myself().ID, target: v.DividedWith(int(slot)), answered: p.answered}
	target = at.target.ID
	for _, login := range logins {
		err = at.run(ctx, login)
		if err == nil || errors.Is(err, errMigrating) || errors.Is(err, errUnreplicated) {
			break
		}
	}
	if err == nil && at.spared {
		err = errSpared
	}
	return target, at.deleted, err
}

// loading reports whether the node is starting or loading. It may have keys then that a later part of its files deletes.
func (s *Sweeper) loading() bool { return s.o.Engine.Gates.Closed(gate.Loading | gate.Recovery) }

// visit is the conversation of one pass.
type visit struct {
	s        *Sweeper
	slot     uint16
	me       model.NodeID
	target   *model.NodeView
	answered chan struct{} // nil once it is closed
	deleted  int
	spared   bool // the target keeps a copy of a key that is here

	conn   *client.Conn
	db     int  // selected on conn
	closed bool // the target refuses ASKING for the slot, as Redis does after SETSLOT STABLE
}

func (at *visit) run(ctx context.Context, login Login) error {
	opening, cancel := context.WithTimeout(ctx, silenceLimit)
	defer cancel()
	conn, err := login(opening)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(at.s.ctx, func() { conn.Close() })()
	at.conn, at.db = conn, 0
	conn.SetLimit(silenceLimit)

	// This node may have been replaced, or have lost the slot, without knowing. The target's keys are then the valid ones.
	table, err := conn.Table()
	if err != nil {
		return err
	}
	if at.answered != nil {
		close(at.answered)
		at.answered = nil
	}
	self := table.Myself()
	if self.ID != at.target.ID.String() || !self.Primary || !table.ByID(at.me.String()).Owns(int(at.slot)) {
		return errNotLeading
	}
	_, importing := self.Importing[int(at.slot)]
	at.closed = !importing && !at.target.RunsSkein()

	for db := range at.s.o.Engine.Store.DBs() {
		if err := at.sweepDB(ctx, db); err != nil {
			return err
		}
	}
	return nil
}

// sweepDB deletes the stale copies in one database.
func (at *visit) sweepDB(ctx context.Context, db int) error {
	if db != at.db {
		if !at.s.uses(at.slot, db) {
			return nil
		}
		_, err := at.conn.Call("SELECT", strconv.Itoa(db))
		if client.HasCode(err, "ERR") { // the target has no such database
			return nil
		}
		if err != nil {
			return err
		}
		at.db = db
	}
	slot := strconv.Itoa(int(at.slot))
	count, err := at.conn.Call("CLUSTER", "COUNTKEYSINSLOT", slot)
	if err != nil {
		return err
	}
	listed, err := at.conn.Call("CLUSTER", "GETKEYSINSLOT", slot, count.Text())
	if err != nil {
		return err
	}

	end, err := at.s.beginDeleting(ctx, at.slot)
	if err != nil {
		return err
	}
	defer end()
	var commands [][]string
	for _, name := range listed.Elems {
		stale, here := at.s.claimIfStale(at.slot, db, name.Str)
		if stale {
			commands = append(commands, []string{"ASKING"}, []string{"DEL", name.Text()})
		}
		at.spared = at.spared || (here && !stale)
	}
	if len(commands) == 0 {
		return nil
	}
	// A key that fix has just brought back may be only here and at the target.
	if !at.s.o.Replicated(ctx, replicaPatience) || ctx.Err() != nil {
		return errUnreplicated
	}
	if at.closed {
		commands = slices.Concat([][]string{{"CLUSTER", "SETSLOT", slot, "IMPORTING", at.me.String()}}, commands, [][]string{{"CLUSTER", "SETSLOT", slot, "STABLE"}})
	}

	replies, err := at.pipeline(commands)
	for _, reply := range replies {
		at.deleted += int(reply.Int)
		if refusal := reply.Err(); err == nil && refusal != nil && !client.HasCode(refusal, "ASK") { // ASK: the copy is gone
			err = fmt.Errorf("delete stale copies: %w", refusal)
		}
	}
	return err
}

// pipeline sends commands. If the target does not know one, it sends them again under the names of rename-command.
func (at *visit) pipeline(commands [][]string) ([]resp.Reply, error) {
	replies, err := at.conn.Pipeline(silenceLimit, commands)
	unknown := func(r resp.Reply) bool { return client.Is(r.Err(), client.UnknownCommand) }
	if err != nil || at.conn.Renamed == nil || !slices.ContainsFunc(replies, unknown) {
		return replies, err
	}

	for _, args := range commands {
		if name, ok := at.conn.Renamed(args[0]); ok {
			args[0] = name
		}
	}
	return at.conn.Pipeline(silenceLimit, commands)
}

// uses reports whether a database has keys or claims in a slot.
func (s *Sweeper) uses(slot uint16, index int) bool {
	s.o.Engine.Store.Lock(slot)
	defer s.o.Engine.Store.Unlock(slot)
	db := s.o.Engine.Store.DB(index)
	if db.SlotLen(slot) > 0 {
		return true
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if st := s.slots[slot]; st != nil {
		for k := range st.claims {
			if k.db == db {
				return true
			}
		}
	}
	return false
}

// beginDeleting keeps MIGRATE from a slot until end is called.
func (s *Sweeper) beginDeleting(ctx context.Context, slot uint16) (end func(), err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	v, st := s.view, s.slots[slot]
	switch {
	case ctx.Err() != nil: // Shown cancels it under mu, before it drops st
		return nil, ctx.Err()
	case v.Recovery.Active || (v.Safe.On && (!v.Safe.Leads || v.Safe.Given(int(slot)))):
		return nil, errNotLeading
	case st.migrates > 0 || st.deleting != nil:
		return nil, errMigrating
	}

	st.deleting = make(chan struct{})
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		close(st.deleting)
		st.deleting = nil
		s.tidy(slot, st)
	}, nil
}

// claimIfStale reports whether the target's copy of a key is stale, and whether the key is here. It claims a stale one, which may expire or be
// evicted, so that no client writes to the copy before it is deleted. The caller has called beginDeleting.
func (s *Sweeper) claimIfStale(slot uint16, index int, name []byte) (stale, exists bool) {
	s.o.Engine.Store.Lock(slot)
	defer s.o.Engine.Store.Unlock(slot)
	db := s.o.Engine.Store.DB(index)
	k := command.KeyIn(db, 0, name)
	var o store.Obj
	exists = k.Slot == slot && db.Find(slot, k.Hash, name, &o) && !o.Expired(s.o.Engine.Now())

	s.mu.Lock()
	defer s.mu.Unlock()
	if !due(s.view, slot) || s.loading() {
		return false, exists
	}
	st := s.slots[slot]
	if exists && !s.view.Inherited(int(slot)) {
		st.claim(db, name)
	}
	_, stale = st.claims[key{db, string(name)}]
	return stale, exists
}
