package bus

import (
	"crypto/rand"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
)

const (
	errSetSlotForm = "ERR Invalid CLUSTER SETSLOT action or number of arguments. Try CLUSTER HELP"
	errSetSlotRole = "ERR Please use SETSLOT only with masters."
	errNoReplicas  = "NOREPLICAS Not enough good replicas to write."
	errTimeoutInt  = "ERR timeout is not an integer or out of range"

	// setSlotTimeout is how long replicas may take to acknowledge a SETSLOT, in
	// milliseconds.
	setSlotTimeout = 2000
)

// setSlot runs CLUSTER SETSLOT. A primary whose replicas can execute the command lets them
// do so first. If the primary then fails, its successor knows which slots are open, or that
// one has a new owner.
func setSlot(b *Bus, c *command.Ctx) {
	s := engine.SessionOf(c)
	if s.IsPrimary() {
		b.followSetSlot(c)
		return
	}
	v := b.View()
	me := v.Myself()
	cmd, rest, errText := parseSetSlot(c.Argv)
	switch replica := me.Flags.Has(model.FlagReplica); {
	case replica && errText == "" && lastSlotGiven(v, cmd):
		c.OK()
		return
	case replica:
		c.Error(errSetSlotRole)
		return
	case errText != "":
		c.Error(errText)
		return
	}
	if b.opt.Tasks != nil {
		if errText := b.opt.Tasks.InTask(cmd.Slot); errText != "" {
			c.Error(errText)
			return
		}
	}
	opens := cmd.Action == model.SlotMigrating || cmd.Action == model.SlotImporting
	if opens && c.Env.Valkey && b.opt.Moving != nil {
		if errText := b.opt.Moving(); errText != "" {
			c.Error(errText)
			return
		}
	}
	if v.Safe.On && cmd.Action == model.SlotImporting && b.opt.Engine.Store.SlotHidden(uint16(cmd.Slot)) {
		c.Error("ERR Slot " + strconv.Itoa(cmd.Slot) + " is being imported.")
		return
	}
	if err := b.checkSetSlot(cmd, c.MayBlock); err != nil {
		b.refuseSetSlot(c, cmd, err)
		return
	}
	if opens && c.Env.Valkey && cmd.Node == me.ID.String() {
		c.Error("ERR Target node is myself")
		return
	}
	timeout, errText := setSlotWait(rest)
	if errText != "" {
		c.Error(errText)
		return
	}
	if v.Safe.On && cmd.Action == model.SlotNode {
		b.handSlot(c, cmd, time.Duration(timeout)*time.Millisecond)
		return
	}
	if v.Safe.Idle && cmd.Action == model.SlotImporting && c.MayBlock && me.Flags.Has(model.FlagPrimary) {
		b.prepareImport()
	}
	r := b.opt.Repl
	n := r.SlotReplicas()
	// A primary that gives its last slot away becomes a replica when the new owner's claim
	// arrives. That ends the wait for its replicas, which learn of the move from the same
	// claim.
	last := cmd.Action == model.SlotNode && cmd.Node != me.ID.String() && me.Slots != nil && me.Slots.Len() == 1 && me.Slots.Has(cmd.Slot)
	if n == 0 || last {
		b.applySetSlot(c, cmd)
		return
	}
	if b.opt.Engine.Gate(engine.GatePauseWrite | engine.GatePauseAll) {
		c.Error(errNoReplicas) // the offset must not change: one of them is taking over
		return
	}
	stream := resp.AppendCommand(nil, c.Argv...)
	if !c.MayBlock { // a transaction goes on without waiting for the replicas
		r.Append(stream)
		b.applySetSlot(c, cmd)
		return
	}
	r.Confirm(s, stream, n, timeout, func(ok bool, late func() bool) {
		if !ok {
			c.Error(errNoReplicas)
			return
		}
		b.applySetSlot(c, cmd)
		if late() {
			r.Append(stream)
		}
	})
}

// rejoinPatience is how long SETSLOT waits for a primary that was cut off to hear that it has not
// been replaced.
const rejoinPatience = 6 * time.Second

// checkSetSlot returns the error that cmd would have. Tools give up at the first error, so it
// outwaits the one that passes by itself.
func (b *Bus) checkSetSlot(cmd model.SetSlot, mayWait bool) error {
	for end := b.clock.Now().Add(rejoinPatience); ; {
		var refusal error
		if err := b.callForClient(untilRun, func(m *cluster.Machine, _ model.Times) { refusal = m.CheckSetSlot(cmd) }); err != nil {
			return err
		}
		if refusal != model.ErrMayBeReplaced || !mayWait || b.clock.Now().After(end) {
			return refusal
		}
		select {
		case <-b.clock.After(time.Duration(model.TickPeriod) * time.Millisecond):
		case <-b.quit:
			return ErrStopping
		}
	}
}

// lastSlotGiven reports whether cmd gives away what was this node's last slot, and the new owner's
// claim came first and has made this node a replica.
func lastSlotGiven(v *model.View, cmd model.SetSlot) bool {
	owner := v.Owner(cmd.Slot)
	return cmd.Action == model.SlotNode && v.Myself().Flags.Has(model.FlagReplica) && owner != nil && owner.ID.String() == cmd.Node
}

// applySetSlot carries out cmd and replies.
func (b *Bus) applySetSlot(c *command.Ctx, cmd model.SetSlot) {
	if _, err := b.adminFor(c, cmd); err != nil {
		b.refuseSetSlot(c, cmd, err)
		return
	}
	c.OK()
}

// refuseSetSlot replies to a SETSLOT that the state machine has refused. The machine may know of a
// claim that the view does not show yet, so the view must catch up first: redis-cli takes "only
// with masters" to mean that the slot has moved.
func (b *Bus) refuseSetSlot(c *command.Ctx, cmd model.SetSlot, refusal error) {
	if cmd.Action == model.SlotNode && c.MayBlock &&
		b.callForClient(untilShown, func(*cluster.Machine, model.Times) {}) == nil && lastSlotGiven(b.View(), cmd) {
		c.OK()
		return
	}
	c.Error(refusal.Error())
}

// prepareImport waits a moment until a primary without slots has been confirmed by the others and
// has its replicas in the in-sync set. It would refuse the first keys otherwise.
func (b *Bus) prepareImport() {
	again := b.clock.NewTicker(handPoll)
	defer again.Stop()
	for end := b.clock.Now().Add(handPatience); b.clock.Now().Before(end); {
		if b.callForClient(untilShown, func(m *cluster.Machine, now model.Times) { m.ExpectSlots(now) }) != nil {
			return
		}
		if safe := b.View().Safe; safe.Mixed || safe.Leads && len(safe.Must) >= min(b.OwnLiveReplicas(), 1) {
			return
		}
		select {
		case <-again.C:
		case <-b.quit:
		}
	}
}

// handPatience is how long SETSLOT NODE at least waits for the other side while writes are safe.
const handPatience = 5 * time.Second

// handSlot runs SETSLOT NODE while writes are safe, when it is up to both shards who owns the slot
// (model.HandSlot). In a transaction nothing can be waited for.
func (b *Bus) handSlot(c *command.Ctx, cmd model.SetSlot, limit time.Duration) {
	until := untilShown
	if !c.MayBlock {
		until = untilSaved
	}
	end := b.clock.Now().Add(max(limit, handPatience))
	again := b.clock.NewTicker(handPoll)
	defer again.Stop()
	hand := model.HandSlot{Slot: cmd.Slot, Node: cmd.Node, ID: newMove()}
	for {
		var r model.AdminReply
		var refusal error
		err := b.callForClient(until, func(m *cluster.Machine, now model.Times) {
			r, refusal = m.Admin(now, hand)
			_, hand.Asked = m.View().Safe.Move(hand.ID)
		})
		if err == nil {
			err = refusal
		}
		switch {
		case err != nil:
			c.Error(err.Error())
			return
		case r.Pending == "":
			c.OK()
			return
		case !c.MayBlock || b.clock.Now().After(end):
			c.Error("ERR Slot " + strconv.Itoa(cmd.Slot) + " has not been handed over yet: " + r.Pending)
			return
		}
		select {
		case <-again.C:
		case <-b.quit:
		}
	}
}

func newMove() (id model.MoveID) {
	var b [len(id) / 2]byte
	rand.Read(b[:])
	hex.Encode(id[:], b[:])
	return id
}

// handPoll is how often a waiting SETSLOT looks how far the cluster is.
const handPoll = 2 * time.Millisecond

// followSetSlot executes the primary's SETSLOT. The acknowledgement of the stream promises
// that it is in nodes.conf; there is nobody to send an error to.
func (b *Bus) followSetSlot(c *command.Ctx) {
	cmd, _, errText := parseSetSlot(c.Argv)
	if errText != "" {
		return
	}
	cmd.Propagated = true
	b.call(untilSaved, func(m *cluster.Machine, now model.Times) {
		m.Admin(now, cmd)
		b.early.note(m.View(), cmd)
	})
}

// earlyMarks are open slots of which a replica has heard from its primary before it knows the
// node on the other side, as happens to one that has just joined. The machine drops these.
type earlyMarks struct {
	primary model.NodeID
	bySlot  map[int]model.SetSlot
}

// note takes the primary's last word about a slot.
func (e *earlyMarks) note(v *model.View, cmd model.SetSlot) {
	if p := v.Myself().Primary; e.bySlot == nil || e.primary != p {
		*e = earlyMarks{p, map[int]model.SetSlot{}}
	}
	delete(e.bySlot, cmd.Slot)
	if id, ok := model.ParseID(cmd.Node); ok && cmd.Action != model.SlotNode && v.Node(id) == nil {
		e.bySlot[cmd.Slot] = cmd
	}
}

// apply opens the slots whose nodes and owners are known by now. The machine refuses those
// that have changed hands meanwhile.
func (e *earlyMarks) apply(m *cluster.Machine, now model.Times) {
	if len(e.bySlot) == 0 {
		return
	}
	v := m.View()
	if v.Myself().Primary != e.primary {
		e.bySlot = nil
	}
	for slot, cmd := range e.bySlot {
		if id, _ := model.ParseID(cmd.Node); v.Node(id) != nil && v.Owner(slot) != nil {
			delete(e.bySlot, slot)
			m.Admin(now, cmd)
		}
	}
}

// parseSetSlot reads CLUSTER SETSLOT slot action [node] and returns what follows, TIMEOUT
// ms or nothing, in rest. errText is the error reply if the form is wrong.
func parseSetSlot(argv [][]byte) (cmd model.SetSlot, rest [][]byte, errText string) {
	slot, ok := command.ParseSlot(argv[2])
	if !ok {
		return cmd, nil, command.ErrBadSlot
	}
	cmd.Slot = slot
	rest = argv[4:]
	switch action := argv[3]; {
	case command.Word(action, "stable"):
		cmd.Action = model.SlotStable
	case len(rest) == 0:
		return cmd, nil, errSetSlotForm
	case command.Word(action, "migrating"):
		cmd.Action = model.SlotMigrating
	case command.Word(action, "importing"):
		cmd.Action = model.SlotImporting
	case command.Word(action, "node"):
		cmd.Action = model.SlotNode
	default:
		return cmd, nil, errSetSlotForm
	}
	if cmd.Action != model.SlotStable {
		cmd.Node, rest = string(rest[0]), rest[1:]
	}
	if len(rest) > 2 || len(rest) > 0 && !command.Word(rest[0], "timeout") {
		return cmd, nil, errSetSlotForm
	}
	return cmd, rest, ""
}

// setSlotWait reads TIMEOUT ms, or nothing.
func setSlotWait(args [][]byte) (ms int64, errText string) {
	switch len(args) {
	case 0:
		return setSlotTimeout, ""
	case 1:
		return 0, "ERR Missing timeout value"
	}
	ms, ok := command.ParseInt(args[1])
	switch {
	case !ok:
		return 0, errTimeoutInt
	case ms < 0:
		return 0, command.ErrTimeoutNeg
	}
	return ms, ""
}

// SlotStates returns the open slots of this node in the form that a full sync sends to
// replicas: slot<id, for each that is imported, slot>id, for each that migrates.
func (b *Bus) SlotStates() string {
	return appendSlotStates(b.view.Load().Markers())
}

func appendSlotStates(migrating, importing []model.SlotMark) string {
	var out strings.Builder
	write := func(marks []model.SlotMark, arrow byte) {
		for _, m := range marks {
			out.WriteString(strconv.Itoa(int(m.Slot)))
			out.WriteByte(arrow)
			out.WriteString(m.Node.String())
			out.WriteByte(',')
		}
	}
	write(importing, '<')
	write(migrating, '>')
	return out.String()
}

// LoadSlotStates replaces what this replica knew of open slots with the primary's, from a
// full sync. If the text is damaged it changes nothing.
func (b *Bus) LoadSlotStates(text string) {
	cmd, ok := parseSlotStates(text)
	if !ok {
		b.opt.Log.Warn("Cannot read the migrating and importing slots that came with the full sync")
		return
	}
	b.call(untilSaved, func(m *cluster.Machine, now model.Times) {
		if !m.View().Myself().Flags.Has(model.FlagReplica) {
			return
		}
		m.Admin(now, cmd)
		b.early = earlyMarks{}
		for i, mark := range slices.Concat(cmd.Migrating, cmd.Importing) {
			open := model.SetSlot{Slot: int(mark.Slot), Action: model.SlotImporting, Node: mark.Node.String(), Propagated: true}
			if i < len(cmd.Migrating) {
				open.Action = model.SlotMigrating
			}
			b.early.note(m.View(), open)
		}
	})
}

func parseSlotStates(text string) (cmd model.LoadMarkers, ok bool) {
	for text != "" {
		item, rest, _ := strings.Cut(text, ",")
		text = rest
		i := strings.IndexAny(item, "<>")
		if i < 0 {
			return cmd, false
		}
		slot, err := strconv.ParseUint(item[:i], 10, 16)
		id, ok := model.ParseID(item[i+1:])
		if err != nil || slot >= model.SlotCount || !ok {
			return cmd, false
		}
		mark := model.SlotMark{Slot: uint16(slot), Node: id}
		if item[i] == '<' {
			cmd.Importing = append(cmd.Importing, mark)
		} else {
			cmd.Migrating = append(cmd.Migrating, mark)
		}
	}
	return cmd, true
}

// LiveReplicas returns the number of replicas that are not suspected to be down, for the
// primary with the client address host:port; 0 if there is no such node.
func (b *Bus) LiveReplicas(host string, port uint16) int {
	v := b.view.Load()
	for _, n := range v.Nodes {
		if slices.Contains([]uint16{n.Addr.Port, n.Addr.TLSPort, n.ClientPort, n.ClientTLSPort}, port) && n.Flags.Has(model.FlagPrimary) &&
			(n.Addr.IP == host || n.Hostname == host || n.ClientIPv4 == host || n.ClientIPv6 == host) {
			return liveReplicas(v, n.ID)
		}
	}
	return 0
}

// OwnLiveReplicas is LiveReplicas for this node.
func (b *Bus) OwnLiveReplicas() int {
	v := b.view.Load()
	return liveReplicas(v, v.Myself().ID)
}

// OwnLiveReplicaIDs returns the replicas that OwnLiveReplicas counts.
func (b *Bus) OwnLiveReplicaIDs() (ids []string) {
	v := b.view.Load()
	for _, n := range v.Nodes {
		if isLiveReplica(n, v.Myself().ID) {
			ids = append(ids, n.ID.String())
		}
	}
	return ids
}

func liveReplicas(v *model.View, id model.NodeID) (count int) {
	for _, n := range v.Nodes {
		if isLiveReplica(n, id) {
			count++
		}
	}
	return count
}

func isLiveReplica(n *model.NodeView, of model.NodeID) bool {
	return n.Primary == of && n.Flags&(model.FlagFail|model.FlagPFail) == 0
}
