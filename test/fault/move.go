package fault

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
)

// A moveKind is a kind of slot migration, by its word in the step "move".
type moveKind string

const (
	byMigrateSlots moveKind = ""       // CLUSTER MIGRATESLOTS
	byImport       moveKind = "import" // CLUSTER MIGRATION IMPORT
	byKeys         moveKind = "keys"   // CLUSTER SETSLOT and MIGRATE
)

// A move is an attempt to give the slots of some groups to another shard.
type move struct {
	kind           moveKind
	source, target *node
	from, to       model.NodeID // their shards
	groups         []*group
	began          time.Duration
	ended          time.Duration // 0 until the move is known to be over
	reached        []string      // points of trigger.go
	handOver
}

// open reports whether keys of the slot may be at two nodes.
func (m *move) open() bool { return m != nil && m.kind == byKeys && m.ended == 0 }

// moveGroup moves a group to the shard of n: its whole range atomically, or its one used slot key
// by key.
func (r *run) moveGroup(n *node, args []string) error {
	r.sample()
	g, target := r.groups[number(args[0])], r.primaryOf(n)
	source := g.owner
	if target == nil || target.shard == source.shard || r.isWitness(target) ||
		!source.running() || !source.opened || !target.running() || !target.member || g.move.open() {
		return errors.New("there is nothing to move, or a node is not ready")
	}
	if kind := moveKind(strings.Join(args[1:], "")); kind != byKeys {
		return r.moveSlots(kind, source, target, g.first, g.last)
	}
	defer r.changingLayout()()
	m := r.beginMove(byKeys, source, target, g)
	if err := r.setSlot(target, g, "IMPORTING", source); err != nil {
		return err
	}
	r.reach(m, pointOpened)
	if err := r.transfer(g, nil, func() error { return r.setSlot(source, g, "MIGRATING", target) }); err != nil {
		return err
	}
	if err := r.migrateKeys(g); err != nil {
		return err
	}
	r.reach(m, pointGranted)
	if err := r.setSlot(target, g, "NODE", target); err != nil {
		return err
	}
	if err := r.setSlot(source, g, "NODE", target); err != nil && !source.replica() { // it follows the target after its last slot
		return err
	}
	r.sample()
	if g.shard != m.to || g.other != source {
		return errors.New("the source has been replaced")
	}
	m.ended = r.now()
	return nil
}

func (r *run) setSlot(at *node, g *group, state string, other *node) error {
	_, err := r.command(at, "CLUSTER", "SETSLOT", strconv.Itoa(g.slot), state, other.id.String())
	return err
}

// migrateKeys moves a group's keys with MIGRATE, a few at a time so that faults can interrupt it.
func (r *run) migrateKeys(g *group) error {
	m := g.move
	for range 200 {
		reply, err := r.inDatabase(m.source, g, "CLUSTER", "GETKEYSINSLOT", strconv.Itoa(g.slot), "100000")
		keys := texts(reply)
		if err != nil || len(keys) == 0 {
			return err
		}
		r.rnd.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
		keys = keys[:min(len(keys), 2+len(keys)/2)]
		err = r.transfer(g, keys, func() error {
			migrate := []string{"MIGRATE", m.target.ip, clientPortText, "", strconv.Itoa(g.db), fmt.Sprint(migrateTimeout.Milliseconds()), "REPLACE", "KEYS"}
			_, err := r.inDatabase(m.source, g, append(migrate, keys...)...)
			return err
		})
		if err != nil {
			return err
		}
		r.reach(m, pointCopied)
		time.Sleep(30 * time.Millisecond)
	}
	return errors.New("MIGRATE does not empty the slot")
}

const migrateTimeout = 2 * time.Second

// moveSlots atomically moves the slots that source owns between first and last.
func (r *run) moveSlots(kind moveKind, source, target *node, first, last int) error {
	defer r.changingLayout()()
	var ranges []string
	var moving model.SlotSet
	for from, to := range source.state.View.Mine.Ranges() {
		if from, to = max(from, first), min(to, last); from <= to {
			ranges = append(ranges, strconv.Itoa(from), strconv.Itoa(to))
			for slot := from; slot <= to; slot++ {
				moving.Add(slot)
			}
		}
	}
	groups := slices.DeleteFunc(slices.Clone(r.groups[:]), func(g *group) bool { return !moving.Has(g.slot) })
	if slices.ContainsFunc(groups, func(g *group) bool { return g.move.open() }) {
		return errors.New("a slot is still open")
	}
	m := r.beginMove(kind, source, target, groups...)
	var err error
	if kind == byImport {
		r.imported = true
		defer r.cancelImports(source, target)
		_, err = r.command(target, append([]string{"CLUSTER", "MIGRATION", "IMPORT"}, ranges...)...)
	} else {
		_, err = r.command(source, slices.Concat([]string{"CLUSTER", "MIGRATESLOTS", "SLOTSRANGE"}, ranges, []string{"NODE", target.id.String()})...)
	}
	if errors.As(err, new(resp.ReplyError)) {
		m.ended = r.now()
	}
	if err != nil {
		return err
	}
	if !r.await(r.patience(), func() bool {
		return target.state.View != nil && target.state.View.Mine.Contains(&moving) && !source.owns(&moving)
	}) {
		return errors.New("the slots have not arrived")
	}
	m.ended = r.now()
	return nil
}

// cancelImports ends the tasks of CLUSTER MIGRATION, which would otherwise be tried for ever.
func (r *run) cancelImports(nodes ...*node) {
	for _, n := range nodes {
		if r.imported && n.running() {
			r.command(n, "CLUSTER", "MIGRATION", "CANCEL", "ALL")
		}
	}
}

// reopenSlot makes a finished key-by-key move count as open again if its source has restarted with
// some of the keys, because its files lacked their deletion.
func (r *run) reopenSlot(g *group) {
	for _, t := range g.transfers {
		n := t.move.source
		if t.keys == nil || !n.up() || n.startedAt <= t.sent || n.shard == g.shard || !n.server.Bus().Drains(g.slot) {
			continue
		}
		if keys, _ := n.server.SlotKeys(g.slot); t.move == g.move || keys > 0 && !g.move.open() { // a later move may have been refused
			g.move, t.move.ended, t.staleSource = t.move, 0, true
		}
	}
}

// closeSlot brings all keys of an open slot to its owner. Where two nodes have a key, the owner's stays.
func (r *run) closeSlot(g *group) error {
	if problem := r.unsettled(); problem != "" {
		return errors.New(problem)
	}
	r.note(g.owner.name, "the operator closes slot %d", g.slot)
	stable := []string{"CLUSTER", "SETSLOT", strconv.Itoa(g.slot), "STABLE"}
	for _, n := range r.filter(func(n *node) bool { return n.member && !n.replica() && n != g.owner }) {
		keys, err := r.inDatabase(n, g, "CLUSTER", "GETKEYSINSLOT", strconv.Itoa(g.slot), "100000")
		if err == nil && len(keys.Elems) > 0 {
			err = r.setSlot(n, g, "IMPORTING", g.owner)
		}
		if err == nil {
			_, err = r.command(g.owner, stable...)
		}
		for _, key := range texts(keys) {
			if err == nil {
				_, err = r.inDatabase(n, g, "MIGRATE", g.owner.ip, clientPortText, key, strconv.Itoa(g.db), "2000")
			}
			if err != nil && strings.Contains(err.Error(), "BUSYKEY") {
				_, err = r.inDatabase(n, g, "DEL", key)
			}
		}
		if err == nil {
			_, err = r.command(n, stable...)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", n, err)
		}
	}
	_, err := r.command(g.owner, stable...)
	if err == nil {
		g.move.ended = r.now()
	}
	return err
}
