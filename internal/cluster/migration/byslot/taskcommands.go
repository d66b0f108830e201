package byslot

import (
	"slices"
	"strconv"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
)

const errUnknownArgument = "ERR unknown argument"

func wrongArity(c *command.Ctx) {
	c.Error("ERR wrong number of arguments for '" + c.Spec.Full + "' command")
}

// migration runs CLUSTER MIGRATION.
func (m *Mover) migration(c *command.Ctx) {
	switch action := c.Arg(2); {
	case command.Word(action, "import"):
		m.importSlots(c)
	case command.Word(action, "cancel"):
		if selected := selectTasks(c); selected != nil {
			m.cancelTasks(c, selected)
		}
	case command.Word(action, "status"):
		if selected := selectTasks(c); selected != nil {
			m.replyTasks(c, selected)
		}
	default:
		c.Error(errUnknownArgument)
	}
}

// selectTasks reads "ID id" or "ALL". It returns nil if it has replied with an error.
func selectTasks(c *command.Ctx) func(*task) bool {
	byID, all := command.Word(c.Arg(3), "id"), command.Word(c.Arg(3), "all")
	switch n := len(c.Argv); {
	case byID && n == 5:
		found := false // an id may be in the archive more than once
		return func(t *task) bool {
			first := !found && t.id == string(c.Arg(4))
			found = found || first
			return first
		}
	case all && n == 4:
		return func(*task) bool { return true }
	case byID || all || n > 5:
		wrongArity(c)
	default:
		c.Error(errUnknownArgument)
	}
	return nil
}

// importSlots runs CLUSTER MIGRATION IMPORT.
func (m *Mover) importSlots(c *command.Ctx) {
	if len(c.Argv)%2 == 0 {
		wrongArity(c)
		return
	}
	slots, errText := parseTaskRanges(c.Argv[3:])
	if errText != "" {
		c.Error(errText)
		return
	}
	me := m.o.Cluster.MyID()
	source, problem := m.sourceOf(&slots)
	if t := m.activeTask(); problem == "" && t != nil && t.imports {
		slots.Ranges(func(first, last int) {
			for slot := first; slot <= last && problem == ""; slot++ {
				if t.slots.Has(slot) {
					problem = "overlapping import exists for slot range: " + strconv.Itoa(first) + "-" + strconv.Itoa(last)
				}
			}
		})
	}
	if problem == "" && source == me {
		problem = "this node is already the owner of the slot range"
	}
	if problem == "" { // the task would try for ever, and keep the slot from being fixed
		problem = m.dividedAdvice(&slots)
	}
	if problem != "" {
		c.Error("ERR " + problem)
		return
	}
	m.replaceFailedTask("new import requested")
	m.mu.Lock()
	if m.task != nil || m.closed {
		m.mu.Unlock()
		c.Error("ERR another ASM task is already in progress")
		return
	}
	t := m.newTaskLocked(newName(), true, &slots, source, me)
	m.wg.Go(func() { m.runImport(t) })
	m.mu.Unlock()
	m.o.Log.Info("Slot import was asked for", "task", t.id, "slots", slots.String(), "node", source)
	c.BulkString(t.id)
}

// cancelTasks runs CLUSTER MIGRATION CANCEL.
func (m *Mover) cancelTasks(c *command.Ctx, selected func(*task) bool) {
	t := m.activeTask()
	if t == nil || !selected(t) {
		c.Int(0)
		return
	}
	m.cancelTask(t, byUser)
	if m.awaitArchived(t) && t.state == taskCompleted { // an archived task does not change
		c.Int(0)
		return
	}
	c.Int(1)
}

// replyTasks runs CLUSTER MIGRATION STATUS.
func (m *Mover) replyTasks(c *command.Ctx, selected func(*task) bool) {
	var tasks []task
	keep := m.o.Settings().ArchivedTasks
	m.mu.Lock()
	for _, t := range slices.Concat([]*task{m.task}, m.archive[:min(len(m.archive), keep)]) {
		if t != nil && selected(t) {
			tasks = append(tasks, *t)
			tasks[len(tasks)-1].state = t.shownState()
		}
	}
	m.mu.Unlock()
	text := func(name, value string) {
		c.BulkString(name)
		c.BulkString(value)
	}
	number := func(name string, n int64) {
		c.BulkString(name)
		c.Int(n)
	}
	c.Array(len(tasks))
	for i := range tasks {
		t := &tasks[i]
		c.Map(12)
		text("id", t.id)
		text("slots", t.slots.String())
		text("source", t.source)
		text("dest", t.target)
		text("operation", taskOperation(t.imports))
		text("state", t.state)
		text("last_error", t.lastError)
		number("retries", t.retries)
		number("create_time", t.created)
		number("start_time", t.started)
		number("end_time", t.ended)
		number("write_pause_ms", t.pauseMs)
	}
}

// TrimSpec returns the command TRIMSLOTS. m is nil in standalone mode.
func TrimSpec(m *Mover) *command.Spec {
	return &command.Spec{Name: "trimslots", Group: command.Server, Since: "8.4.0", Arity: -5, Proxy: command.ClusterOnly, Flags: command.Write | command.OwnLocks | command.AllDBs | command.TrimsSlots,
		Categories: []string{"keyspace", "dangerous"}, Syntax: "RANGES {ranges: numranges:integer {slots: startslot:integer endslot:integer}...}",
		Summary: "Deletes the keys of slots that the node does not serve.", Complexity: "O(N) with the keys of the slots",
		Run: command.Audited(command.AllArgs, func(c *command.Ctx) { trimSlots(m, c) })}
}

// trimSlots runs TRIMSLOTS. A Redis primary puts it into its replication stream and its append-only
// file instead of a DEL for each key, so it works there in standalone mode too. A client's command
// is propagated as DELs, which every replica understands.
func trimSlots(m *Mover, c *command.Ctx) {
	s := engine.SessionOf(c)
	replayed := s.Client.IsPrimary()
	n, isNumber := command.ParseInt(c.Arg(2))
	var slots Slots
	var errText string
	switch {
	case m == nil && !replayed:
		errText = command.ErrNoCluster
	case !command.Word(c.Arg(1), "ranges"):
		errText = "ERR missing ranges argument"
	case !isNumber:
		errText = command.ErrNotInteger
	case len(c.Argv)%2 == 0 || n != int64(len(c.Argv)-3)/2:
		errText = "ERR invalid number of ranges"
	default:
		slots, errText = parseTaskRanges(c.Argv[3:])
	}
	if errText == "" && !replayed {
		slots.All(func(slot int) bool {
			errText = m.mayTrim(slot)
			return errText == ""
		})
	}
	if errText != "" {
		c.Error(errText)
		return
	}
	s.Trim(slots.set(), func(slot uint16) bool { return replayed || m.mayTrim(int(slot)) == "" })
	c.OK()
}

// mayTrim returns why a client may not delete the keys of a slot, or "".
func (m *Mover) mayTrim(slot int) (errText string) {
	cl, e := m.o.Cluster, m.o.Engine
	switch importing, _ := cl.Open(slot); {
	case e.View().Replica:
		return "ERR TRIMSLOTS can only be used on primary nodes"
	case importing || cl.Owner(slot) == cl.MyID():
		return "ERR the slot " + strconv.Itoa(slot) + " is served by this node"
	case e.Store.SlotArriving(uint16(slot)):
		return "ERR Slot " + strconv.Itoa(slot) + " is being imported."
	}
	return ""
}

// syncTask runs the subcommands of CLUSTER SYNCSLOTS that only Redis's migration has. It returns
// false for any other.
func (m *Mover) syncTask(c *command.Ctx) bool {
	s, args := engine.SessionOf(c), c.Argv[3:]
	is := func(word string) bool { return command.Word(c.Arg(2), word) }
	if !is("conf") && !is("sync") && !is("rdbchannel") && !is("stream-eof") && !is("fail") && !(is("ack") && len(args) == 2) {
		return false
	}
	switch i, importing := s.Client.Link.Import.(*importer); {
	case importing && i.pull != nil && is("stream-eof"):
		i.pull.reached = endOfStream
	case importing: // CONF SLOT-INFO is a hint for the size of tables
	case s.Client.IsPrimary():
		for ; is("conf") && len(args) >= 2; args = args[2:] {
			if command.Word(args[0], "asm-task") {
				m.hearNote(string(args[1]))
			}
		}
	case !s.Client.IsInternal():
		c.Error("ERR CLUSTER SYNCSLOTS subcommands are only allowed for internal clients")
		s.CloseAfterReply()
	case is("ack"):
		if offset, ok := command.ParseInt(args[1]); ok && visitorOf(&s.Client).x != nil {
			visitorOf(&s.Client).x.hearOffset(string(args[0]), offset)
		}
	case is("fail"): // Redis accepts it, and does nothing
	case m.o.Engine.View().Replica:
		c.Error("ERR CLUSTER SYNCSLOTS subcommands are only allowed for master")
		s.CloseAfterReply()
	case is("conf") && len(args) >= 2 && len(args)%2 == 0:
		m.configure(c, visitorOf(&s.Client), args)
	case is("sync") && len(args) >= 3 && len(args)%2 == 1:
		m.serve(c, visitorOf(&s.Client), args[0], args[1:])
	case is("rdbchannel") && len(args) == 1:
		m.serveSnapshot(c, string(args[0]))
	default:
		c.Error(command.ErrSyntax)
	}
	return true
}

// changesTasks is the command.Shown of CLUSTER MIGRATION.
func changesTasks(argv [][]byte) [][]byte {
	if command.Word(argv[2], "status") {
		return nil
	}
	return argv
}
