package clusteradmin

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/health"
	"github.com/skeindb/skein/internal/tools/libcopy"
	"github.com/skeindb/skein/internal/tools/terminal"
)

var errOpenSlots = errors.New("a slot migration was interrupted")

func (t *tool) openSlotsError() error {
	return fmt.Errorf("%w; run %s first", errOpenSlots, t.suggest("skein cluster fix"))
}

// propose checks a plan of moves, prints it with any further steps, and asks for confirmation.
func (t *tool) propose(p *health.Picture, plan []transfer, steps ...string) error {
	for _, m := range plan {
		if err := reachable(m); err != nil {
			return err
		}
		if err := t.canReceive(p, m.to); err != nil {
			return err
		}
	}
	for _, m := range plan {
		fmt.Fprintf(t.out, "Move %s from %s to %s\n", terminal.Plural(len(m.slots), "slot"), m.from.Addr, m.to.Addr)
		t.describeDatabases(p, m)
	}
	if err := t.checkRoom(p, plan, func(m transfer) bool { return t.knowAtOnce(m) && hasOnlySkeins(p, m.to) }); err != nil {
		return err
	}
	for _, step := range steps {
		fmt.Fprintln(t.out, step)
	}
	return t.confirm()
}

// hasOnlySkeins reports whether no replica of a primary is another kind of server, which may prevent an atomic move.
func hasOnlySkeins(p *health.Picture, primary *health.Node) bool {
	return !slices.ContainsFunc(p.Nodes, func(r *health.Node) bool { return r.Primary == primary.ID && !strings.HasPrefix(r.Kind, "skein") })
}

// canReceive returns an error if a node would refuse slots, because it is a witness or because safe
// writes require it to have a replica.
func (t *tool) canReceive(p *health.Picture, n *health.Node) error {
	if n.Witness {
		return errWitness(n.Addr)
	}
	if err := t.checkKnowsDatabases(p, n.Addr); err != nil {
		return err
	}
	if !n.Safe || slices.ContainsFunc(p.Nodes, func(r *health.Node) bool { return r.Primary == n.ID && r.InSync() }) {
		return nil
	}
	if alone, err := t.do(n.Addr, "CONFIG", "GET", "cluster-safe-alone"); err == nil && alone.Field("cluster-safe-alone").Text() == "yes" {
		return nil
	}
	return fmt.Errorf("%s has no replica in sync, which it needs to receive slots while cluster-safe-writes is on. Start its replica, or add one: %s",
		n.Addr, t.suggest("skein cluster add", "--replica-of", n.Addr, n.Addr, "NEW-HOST:PORT"))
}

// jobSlots is how many slots one atomic move takes. If it is interrupted, no more than
// these must be moved again.
const jobSlots = 512

// carry carries out a plan. It moves whole slots at once, by Valkey's atomic migration or else
// by Redis's, if the nodes can do that. Otherwise it moves them key by key.
func (t *tool) carry(p *health.Picture, plan []transfer) error {
	total := 0
	for _, m := range plan {
		total += len(m.slots)
	}
	if total == 0 {
		return nil
	}
	b := &progress{t: t, total: total, start: time.Now()}
	defer b.end()
	for _, m := range plan {
		if err := t.awaitRules(p, m); err != nil {
			return err
		}
		if err := t.copyFunctions(p, m); err != nil {
			t.out.Linef("Warning: %s may lack the function libraries of %s. Load them there with FUNCTION LOAD. The cause: %v", m.to.Addr, m.from.Addr, err)
		}
		tasks := t.knowTasks(p, m) // asked once: a task goes on without a source that has failed over
		for len(m.slots) > 0 {
			if t.ctx.Err() != nil {
				return errInterrupted
			}
			part := transfer{m.from, m.to, m.slots[:min(len(m.slots), jobSlots)]}
			m.slots = m.slots[len(part.slots):]
			err := t.atOnce(part, b)
			for try := 1; errors.As(err, new(flushedError)) && try < flushTries && t.ctx.Err() == nil; try++ {
				t.out.Linef("Trying again, because %v.", err)
				t.awaitImportEnd(m.to)
				t.awaitTrim(m.to, b)
				err = t.atOnce(part, b)
			}
			if errors.Is(err, errNotAtOnce) && tasks {
				err = t.byTask(part, b)
				tasks = !errors.Is(err, errNotAtOnce)
			}
			if errors.Is(err, errNotAtOnce) {
				err = t.keyByKey(p, part, b.add)
			}
			if err != nil {
				return err
			}
		}
		t.awaitTrim(m.from, b)
	}
	return nil
}

// awaitTrim waits while a node deletes the keys that it has given away. Until then they take memory,
// and a failover of the node has to wait.
func (t *tool) awaitTrim(n *health.Node, b *progress) {
	for began := time.Now(); t.ctx.Err() == nil && time.Since(began) < patience; time.Sleep(pollDelay(began)) {
		info, _ := t.clusterInfo(n.Addr)
		if running, _ := strconv.Atoi(info["cluster_slot_migration_active_trim_running"]); running == 0 {
			return
		}
		b.draw()
	}
}

// copyFunctions gives the source's function libraries to a target that has none, or has no slots and perhaps only
// those of the catalog. Most kinds of migration move only keys.
func (t *tool) copyFunctions(p *health.Picture, m transfer) error {
	if has, err := t.hasFunctions(m.from.Addr); err != nil || !has {
		return err
	}
	shard, _ := shardOf(p, m.to)
	if has, err := t.hasFunctions(m.to.Addr); err != nil || has && shard.Count > 0 {
		return err
	}
	at := func(n *health.Node) libcopy.Ask {
		return func(args ...string) (resp.Reply, error) { return t.do(n.Addr, args...) }
	}
	return libcopy.Missing(at(m.from), at(m.to))
}

func (t *tool) hasFunctions(addr string) (bool, error) {
	v, err := t.do(addr, "INFO", "memory")
	n := client.Fields(v.Text())["number_of_libraries"]
	return n != "" && n != "0", err
}

// reachable returns an error if a move involves a node that is down. Its address may belong to
// another server by now.
func reachable(m transfer) error {
	for _, n := range []*health.Node{m.from, m.to} {
		if !n.Up {
			return fmt.Errorf("cannot move slots from or to %s: %s", n.Addr, n.Error)
		}
	}
	return nil
}

// flushedError is that of a migration which a client has ended with FLUSHDB or FLUSHALL, in any database.
type flushedError struct{ error }

// flushTries is how often such a migration is begun.
const flushTries = 10

// awaitImportEnd waits until a target has dropped what a failed migration has brought.
func (t *tool) awaitImportEnd(n *health.Node) {
	for began := time.Now(); t.ctx.Err() == nil && time.Since(began) < patience; time.Sleep(pollDelay(began)) {
		job, _ := t.lastJob(n.Addr) // the next migration reports a node that does not answer
		if slices.Contains([]string{"", "success", "failed", "cancelled"}, job["state"]) {
			return
		}
	}
}

// errNotAtOnce says that the nodes cannot use this kind of atomic migration.
var errNotAtOnce = errors.New("no atomic moves")

// knowAtOnce reports whether both nodes know CLUSTER MIGRATESLOTS. A target that does not would let the move fail.
func (t *tool) knowAtOnce(m transfer) bool {
	for _, n := range []*health.Node{m.to, m.from} {
		if _, err := t.do(n.Addr, "CLUSTER", "GETSLOTMIGRATIONS"); err != nil {
			return false
		}
	}
	return true
}

// atOnce moves slots with CLUSTER MIGRATESLOTS. Clients see no ASK, and either everything
// is moved or nothing.
func (t *tool) atOnce(m transfer, b *progress) error {
	args := []string{"CLUSTER", "MIGRATESLOTS", "SLOTSRANGE"}
	for _, r := range ranges(m.slots) {
		args = append(args, strconv.Itoa(r[0]), strconv.Itoa(r[1]))
	}
	if !t.knowAtOnce(m) {
		return errNotAtOnce
	}
	if _, err := t.do(m.from.Addr, append(args, "NODE", m.to.ID)...); err != nil {
		return err
	}
	explained := time.Now()
	for began := time.Now(); ; {
		job, err := t.lastJob(m.from.Addr)
		if err != nil && !client.HasCode(err, "LOADING") { // without slots it copies the data of another
			return err
		}
		switch job["state"] {
		case "success":
			b.add(len(m.slots))
			return nil
		case "failed", "cancelled":
			if client.NeedsKeyByKey(job["message"]) {
				return errNotAtOnce
			}
			ended := fmt.Errorf("the migration from %s to %s ended as %s: %s", m.from.Addr, m.to.Addr, job["state"], job["message"])
			atTarget, _ := t.lastJob(m.to.Addr) // the source may have seen only that the connection closed
			if client.WasFlushed(job["message"]) || atTarget["name"] == job["name"] && client.WasFlushed(atTarget["message"]) {
				return flushedError{ended}
			}
			if err := t.checkLogin(m.from.Addr, m.to.Addr); err != nil {
				return err
			}
			return ended
		}
		if time.Since(explained) >= time.Second {
			explained = time.Now()
			t.explainWait(m, job, b)
		}
		select {
		case <-t.ctx.Done():
			if _, err := t.do(m.from.Addr, "CLUSTER", "CANCELSLOTMIGRATIONS"); err != nil {
				return err
			}
			return errInterrupted
		case <-time.After(pollDelay(began)):
			b.draw()
		}
	}
}

// explainWait prints why the source or the target delays a running migration, once for each reason.
func (t *tool) explainWait(m transfer, job map[string]string, b *progress) {
	reason := job["message"]
	if reason == "" && job["state"] == "replicating" { // the source waits for the target to ask
		atTarget, _ := t.lastJob(m.to.Addr) // the source reports a target that does not answer
		if atTarget["name"] == job["name"] {
			reason = atTarget["message"]
		}
	}

	line := fmt.Sprintf("The migration from %s to %s is waiting (Ctrl-C cancels it). %s.", m.from.Addr, m.to.Addr, reason)
	if reason != "" && !slices.Contains(b.explained, line) {
		b.explained = append(b.explained, line)
		t.out.Linef("%s", line)
	}
}

// pollDelay returns how long to wait before asking about a move again: so short that the next move
// begins hardly later.
func pollDelay(began time.Time) time.Duration {
	return min(max(time.Since(began)/16, time.Millisecond), 50*time.Millisecond)
}

// lastJob returns the latest migration that a node reports.
func (t *tool) lastJob(addr string) (map[string]string, error) {
	v, err := t.do(addr, "CLUSTER", "GETSLOTMIGRATIONS")
	if err != nil || len(v.Elems) == 0 {
		return nil, err
	}
	return v.Elems[0].Fields(), nil
}

// migrateKeys is how many keys one MIGRATE takes.
const migrateKeys = 100

// keyByKey moves slots in the way that all nodes support. After an interrupt it first
// completes the present slot.
func (t *tool) keyByKey(p *health.Picture, m transfer, done func(slots int)) error {
	t.addDatabases(m)
	for _, slot := range m.slots {
		if t.ctx.Err() != nil {
			return errInterrupted
		}
		s := strconv.Itoa(slot)
		if _, err := t.do(m.to.Addr, "CLUSTER", "SETSLOT", s, "IMPORTING", m.from.ID); err != nil && !client.Is(err, client.AlreadySlotOwner) {
			return err
		}
		if _, err := t.do(m.from.Addr, "CLUSTER", "SETSLOT", s, "MIGRATING", m.to.ID); err != nil && !client.Is(err, client.NotSlotOwner) {
			return err
		}
		if err := t.migrateSlot(m.from, m.to, s); err != nil {
			return err
		}
		// Tell the target first: if this is then interrupted, the slot's owner is the node
		// that has the keys.
		for _, n := range append([]*health.Node{m.to, m.from}, p.Nodes...) {
			if n.Replica || !n.Up {
				continue
			}
			// A source that loses its last slot may have become the target's replica already, and
			// then refuses the command, or answers LOADING.
			_, err := t.do(n.Addr, "CLUSTER", "SETSLOT", s, "NODE", m.to.ID)
			if err != nil && (n == m.to || n == m.from && t.role(n.Addr) != "slave") {
				return err
			}
		}
		done(1)
	}
	return nil
}

// migrateSlot sends all keys that a node has in an open slot to another node.
func (t *tool) migrateSlot(from, to *health.Node, slot string) error {
	return t.eachDatabase(from.Addr, func(db string) error { return t.migrateDatabase(from, to, slot, db) })
}

// migrateDatabase is migrateSlot for the selected database.
func (t *tool) migrateDatabase(from, to *health.Node, slot, db string) error {
	host, port, err := net.SplitHostPort(to.Addr)
	if err != nil {
		return err
	}
	for {
		keys, err := t.do(from.Addr, "CLUSTER", "GETKEYSINSLOT", slot, strconv.Itoa(migrateKeys))
		if err != nil || len(keys.Elems) == 0 {
			return err
		}
		args := []string{"MIGRATE", host, port, "", db, "60000"}
		options := len(args)
		if t.user != "" && t.password != "" {
			args = append(args, "AUTH2", t.user, t.password)
		} else if t.password != "" {
			args = append(args, "AUTH", t.password)
		}
		args = append(args, "KEYS")
		for _, k := range keys.Elems {
			args = append(args, k.Text())
		}
		_, err = t.do(from.Addr, args...)
		if client.Is(err, client.TargetHasKey) {
			if err := t.checkNoConflict(from, to, slot, db, keys); err != nil {
				return err
			}
			_, err = t.do(from.Addr, slices.Insert(args, options, "REPLACE")...)
		}
		if err != nil {
			return err
		}
	}
}

// shownKeys is how many keys an error names.
const shownKeys = 10

// checkNoConflict follows a MIGRATE that has met copies of some keys. It fails if the source cannot tell that its own values are the valid ones.
func (t *tool) checkNoConflict(from, to *health.Node, slot, db string, sent resp.Reply) error {
	info, err := t.do(from.Addr, "CLUSTER", "INFO")
	if err != nil || !strings.Contains(" "+client.Fields(info.Text())["cluster_conflicting_slots"], " "+slot+"/") {
		return err
	}

	var both []string
	for _, k := range sent.Elems {
		n, err := t.do(from.Addr, "EXISTS", k.Text())
		if err == nil && n.Int == 1 && len(both) < shownKeys {
			both = append(both, strconv.Quote(k.Text()))
		}
	}
	send := func(from, to *health.Node) string {
		host, port, _ := net.SplitHostPort(from.Addr)
		toHost, toPort, _ := net.SplitHostPort(to.Addr)
		return fmt.Sprintf("%s MIGRATE %s %s KEY %s 60000 REPLACE", t.suggest("skein cli", "-h", host, "-p", port, "-n", db), toHost, toPort, db)
	}
	return fmt.Errorf("slot %s has keys with different values at %s and %s, and after a crash or failover either may be newer. Nothing was overwritten.\n"+
		"Both nodes have these keys, and perhaps more: %s\n"+
		"To keep the value at %[2]s, run: %[5]s\n"+
		"To keep the value at %[3]s, run: %[6]s\n"+
		"Add AUTH or AUTH2 if the nodes require a login. Then run this command again",
		slot, from.Addr, to.Addr, strings.Join(both, " "), send(from, to), send(to, from))
}

// progress shows how far a move has come.
type progress struct {
	t           *tool
	done, total int
	start       time.Time
	explained   []string // lines that explainWait has printed
}

func (b *progress) add(slots int) {
	b.done += slots
	b.draw()
}

func (b *progress) draw() { b.t.out.Count(b.done, b.total, "slots", b.start) }

func (b *progress) end() {
	b.t.out.Done()
	fmt.Fprintf(b.t.out, "%d of %d slots were moved in %.1f s\n", b.done, b.total, time.Since(b.start).Seconds())
}
