package byslot

import (
	"bytes"
	"cmp"
	"context"
	"strconv"
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
)

const errOnlyPrimary = "ERR Slot migration can only be used on primary nodes."

// Specs returns the subcommands of CLUSTER. m is nil in standalone mode: the commands then
// reply that cluster support is disabled.
func Specs(m *Mover) []*command.Spec {
	const f = command.Session | command.Admin | command.NoAsyncLoading | command.NoScript | command.NoMulti
	sub := func(name string, arity int, flags command.Flags, syntax, summary string, run func(*Mover, *command.Ctx)) *command.Spec {
		return &command.Spec{Name: name, Group: command.Cluster, Since: "9.0.0", Arity: arity, Flags: flags, Syntax: syntax, Summary: summary,
			Complexity: "O(N) with what it names", Run: func(c *command.Ctx) {
				switch {
				case m != nil:
					run(m, c)
				case name != "syncslots" || !engine.SessionOf(c).Client.IsPrimary(): // a standalone replica of a cluster node ignores it
					c.Error(command.ErrNoCluster)
				}
			}}
	}
	flush := sub("flushslot", -3, f&^(command.Session|command.OwnLocks)|command.Write|command.Global|command.AllDBs, "slot [flush-type: ASYNC | SYNC]", "Deletes the keys of a slot.", (*Mover).flushSlot)
	flush.Categories = []string{"keyspace"}
	migration := sub("migration", -4, f|command.Stale|command.AllDBs, "<subcommand: IMPORT {import: start-slot end-slot}... | CANCEL <cancel: ID task-id | ALL> | STATUS <status: [ID task-id] | [ALL]>>",
		"Imports slots with their data from another primary, or shows or cancels such tasks.", (*Mover).migration)
	migration.Since = "8.4.0"
	return []*command.Spec{
		migration.Audited(changesTasks),
		sub("migrateslots", -4, f|command.Stale|command.AllDBs, "{migration-group: slotsrange-token=SLOTSRANGE {range: start-slot end-slot}... node-token=NODE node-id}...",
			"Moves slots with their data to another primary.", (*Mover).migrateSlots).Audited(command.AllArgs),
		sub("getslotmigrations", 2, command.Session|command.Admin|command.Stale|command.NoAsyncLoading, "", "Lists running and recent slot migrations.", (*Mover).getSlotMigrations),
		sub("cancelslotmigrations", 2, f|command.Stale|command.AllDBs, "", "Cancels all running slot migrations.", (*Mover).cancelSlotMigrations).Audited(command.AllArgs),
		sub("syncslots", -3, f|command.Stale|command.Peers|command.Internal|command.SyncsSlots, "", "Used between nodes that move slots.", (*Mover).syncSlots),
		flush.Audited(command.AllArgs),
	}
}

// migrateSlots runs CLUSTER MIGRATESLOTS. It checks everything before it begins anything.
func (m *Mover) migrateSlots(c *command.Ctx) {
	if m.o.AwaitTargets != nil {
		m.o.AwaitTargets(c, c.Argv[2:]...)
	}
	m.awaitWhole(c)

	cl := m.o.Cluster
	if m.o.Engine.View().Replica {
		c.Error(errOnlyPrimary)
		return
	}
	if errText := m.openError(new(Slots)); errText != "" {
		c.Error(errText)
		return
	}
	me := cl.MyID()
	var jobs []Job
	var all Slots
	for args := c.Argv[2:]; len(args) > 0; {
		if !isSlotsRange(args[0]) {
			c.Error(command.ErrSyntax)
			return
		}
		j := Job{Source: me}
		var errText string
		if args, errText = parseRanges(args[1:], &j.Slots); errText == "" {
			errText = m.mayExport(&j.Slots, me)
		}
		if errText != "" {
			c.Error(errText)
			return
		}
		if len(args) < 2 || !command.Word(args[0], "node") {
			c.Error(command.ErrSyntax)
			return
		}
		id := args[1]
		args = args[2:]
		if errText = m.target(&j, id); errText == "" {
			errText = m.openError(&j.Slots)
		}
		if errText == "" && all.Common(&j.Slots) >= 0 {
			errText = errOverlap
		}
		if errText != "" {
			c.Error(errText)
			return
		}
		j.Slots.Each(all.Add)
		jobs = append(jobs, j)
	}
	m.awaitEnded(&all)
	m.mu.Lock()
	if m.closed {
		jobs = nil
	}
	if slot := m.exportingLocked(&all); slot >= 0 {
		m.mu.Unlock()
		c.Error("ERR I am already migrating slot " + strconv.Itoa(slot) + ".")
		return
	}
	for _, j := range jobs {
		j.Name, j.Safe = newName(), m.o.Settings().Safe
		x := m.newExporter(j)
		m.exports = append(m.exports, x)
		m.wg.Go(x.run)
	}
	m.mu.Unlock()
	for _, j := range jobs {
		m.o.Log.Info("Slot migration was asked for", "slots", j.Slots.String(), "node", j.Target)
	}
	c.OK()
}

// isSlotsRange recognizes that word, which valkey-cli 9 sends with C's terminating zero byte.
func isSlotsRange(arg []byte) bool {
	return command.Word(bytes.TrimSuffix(arg, []byte{0}), "slotsrange")
}

// awaitEnded waits for exports of some of the slots that are over, and listed as such, but still
// send their last messages. A client that has seen the outcome may try again at once.
func (m *Mover) awaitEnded(slots *Slots) {
	for _, x := range m.allExports() {
		if slots.Common(x.slots) >= 0 && x.state().Final() {
			select {
			case <-x.ended:
			case <-time.After(cleaningPatience):
			}
		}
	}
}

// exportingLocked returns a slot of the set that is being exported, -1 if there is none. The caller
// holds m.mu.
func (m *Mover) exportingLocked(slots *Slots) int {
	for _, x := range m.exports {
		if slot := slots.Common(x.slots); slot >= 0 {
			return slot
		}
	}
	return -1
}

// target sets the node that a job goes to.
func (m *Mover) target(j *Job, id []byte) (errText string) {
	if len(id) != idLen {
		return errNodeName + printable(id)
	}
	n, ok := m.o.Cluster.Node(string(id))
	switch {
	case !ok:
		return errUnknownNode + printable(id)
	case string(id) == j.Source:
		return "ERR Target node can not be this node."
	case !n.Primary:
		return "ERR Target node must be a primary"
	}
	j.Target = string(id)
	return n.Refusal
}

// mayExport returns why slots cannot leave this node, or "".
func (m *Mover) mayExport(slots *Slots, me string) (errText string) {
	cl := m.o.Cluster
	owner := ""
	slots.Each(func(slot int) {
		o := cl.Owner(slot)
		switch {
		case errText != "":
		case o == "":
			errText = "ERR Slot " + strconv.Itoa(slot) + " has no node served."
		case owner != "" && o != owner:
			errText = "ERR Requested slots span multiple shards"
		}
		owner = o
	})
	if errText == "" && owner != me {
		errText = "ERR Slots are not served by this node."
	}
	return errText
}

// getSlotMigrations runs CLUSTER GETSLOTMIGRATIONS.
func (m *Mover) getSlotMigrations(c *command.Ctx) {
	jobs := m.jobs()
	lags := map[string]int64{}
	for _, x := range m.allExports() {
		lags[x.name] = x.unsent()
	}
	c.Array(len(jobs))
	for i := range jobs {
		j := &jobs[i]
		n := 12
		if j.OnlySeen {
			n -= 2
		}
		c.Map(n)
		text := func(name, value string) {
			c.BulkString(name)
			c.BulkString(value)
		}
		seconds := func(name string, ms int64) {
			c.BulkString(name)
			c.Int(ms / 1000)
		}
		text("name", j.Name)
		text("operation", j.operation())
		text("slot_ranges", j.Slots.String())
		if !j.OnlySeen {
			text("target_node", j.Target)
			text("source_node", j.Source)
		}
		seconds("create_time", j.Created)
		seconds("last_update_time", j.Updated)
		seconds("last_ack_time", j.AckAt)
		text("state", j.State.String())
		text("message", cmp.Or(j.Message, j.Waiting))
		seconds("cow_size", 0)
		c.BulkString("remaining_repl_size")
		c.Int(lags[j.Name])
	}
}

// cancelSlotMigrations runs CLUSTER CANCELSLOTMIGRATIONS. A migration whose slots are
// already granted ends only if the target says that it has not taken them.
func (m *Mover) cancelSlotMigrations(c *command.Ctx) {
	if m.o.Engine.View().Replica {
		c.Error(errOnlyPrimary)
		return
	}
	exports, imports := m.allExports(), m.allImports()
	ongoing := len(imports) > 0
	for _, x := range exports {
		ongoing = ongoing || !x.state().Final() // one that has ended stays in the list while it cleans up
		x.step(Event{Kind: EvCancel})
	}
	for _, i := range imports {
		i.step(Event{Kind: EvCancel})
	}
	ctx, cancel := context.WithTimeout(m.ctx, cleaningPatience)
	defer cancel()
	for _, x := range exports { // so that the next command may move the same slots
		if x.state().Final() {
			select {
			case <-x.ended:
			case <-ctx.Done():
			}
		}
	}
	if !ongoing {
		c.Error("ERR No migrations ongoing")
		return
	}
	c.OK()
}

// flushSlot runs CLUSTER FLUSHSLOT. Both SYNC and ASYNC free the memory at once.
func (m *Mover) flushSlot(c *command.Ctx) {
	slot, ok := command.ParseSlot(c.Arg(2))
	switch {
	case !ok:
		c.Error(command.ErrBadSlot)
		return
	case len(c.Argv) > 4 || len(c.Argv) == 4 && !command.Word(c.Arg(3), "async") && !command.Word(c.Arg(3), "sync"):
		c.Error(command.ErrSyntax)
		return
	}
	e := m.o.Engine
	if e.Store.SlotArriving(uint16(slot)) {
		c.Error("ERR Slot " + strconv.Itoa(int(slot)) + " is being imported.")
		return
	}
	e.FlushSlot(uint16(slot))
	c.OK()
}
