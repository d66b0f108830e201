package protocol

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
)

// lab is one machine whose peers are forged by the test: every peer has an
// outbound and an inbound link that stand.
type lab struct {
	t        *testing.T
	m        *Machine
	cfg      model.Settings
	now      model.Millis
	out, in  map[model.NodeID]model.LinkID
	conns    uint64
	sent     []model.Envelope
	tasks    []model.Task
	promoted bool
	saves    int // saves
	syncs    int // saves that were synced
	closed   map[model.LinkID]bool
	dials    []model.Dial
	keys     map[int]int
	hidden   model.SlotSet

	unsynced bool // for Local
}

func (l *lab) Keys() int {
	n := 0
	for _, k := range l.keys {
		n += k
	}
	return n
}

func (l *lab) KeysInSlot(slot int) int  { return l.keys[slot] }
func (l *lab) SlotHidden(slot int) bool { return l.hidden.Has(slot) }

// nid makes an id that sorts like its name.
func nid(name string) model.NodeID {
	id, ok := model.ParseID(name + strings.Repeat("0", model.IDLen-len(name)))
	if !ok {
		panic("bad name " + name)
	}
	return id
}

func slotRange(first, last int) *model.SlotSet {
	s := new(model.SlotSet)
	for i := first; i <= last; i++ {
		s.Add(i)
	}
	return s
}

// thirds of the slots, for three primaries.
func third(k int) *model.SlotSet {
	return slotRange(k*model.SlotCount/3, (k+1)*model.SlotCount/3-1)
}

type labNode struct {
	name    string
	flags   model.Flags
	primary string
	epoch   uint64
	slots   *model.SlotSet
	shard   string // default: that of its primary, else its own name
}

// newLab starts a machine that is the first node of the list.
func newLab(t *testing.T, nodes []labNode, tune ...func(*model.Settings)) *lab {
	t.Helper()
	l := &lab{t: t, now: 10_000_000, out: map[model.NodeID]model.LinkID{}, in: map[model.NodeID]model.LinkID{}, closed: map[model.LinkID]bool{}, keys: map[int]int{}}
	l.cfg = model.DefaultSettings()
	l.cfg.NodeTimeout = testTimeout
	l.cfg.Ports = model.Addr{Port: 7000, BusPort: 17000}
	l.cfg.Keys = l
	l.cfg.WakeGuard = false // tests let time jump
	for _, f := range tune {
		f(&l.cfg)
	}
	c := &model.NodesConf{CurrentEpoch: 10}
	for i, n := range nodes {
		cn := model.ConfNode{ID: nid(n.name), Flags: n.flags, ConfigEpoch: n.epoch, Slots: n.slots,
			Addr: model.Addr{IP: "10.0.0." + string(rune('1'+i)), Port: 7000, BusPort: 17000}, PongReceived: 1}
		if i == 0 {
			cn.Flags |= model.FlagMyself
		}
		cn.ShardID = nid("5" + n.name)
		if n.primary != "" {
			cn.Primary = nid(n.primary)
			cn.ShardID = nid("5" + n.primary)
		}
		if n.shard != "" {
			cn.ShardID = nid(n.shard)
		}
		c.Nodes = append(c.Nodes, cn)
	}
	l.m = New(l.cfg, rand.NewPCG(1, 2), c, l.times())
	l.drain()
	l.step(model.Local{ReplOffset: 100, PrimaryLinkUp: true})
	l.step(model.Tick{})
	for _, n := range nodes[1:] {
		id := nid(n.name)
		if l.m.node(id).Out == nil {
			continue // no address
		}
		l.step(model.LinkUp{Link: l.out[id]})
		l.accept(id)
	}
	for range 30 { // past the start-up delay of a primary
		l.run(model.TickPeriod)
		for _, n := range nodes[1:] {
			if l.m.node(nid(n.name)).Out != nil {
				l.pong(n.name)
			}
		}
	}
	l.clear()
	return l
}

func (l *lab) times() model.Times { return model.Times{Mono: l.now, Wall: l.now + 1_700_000_000_000} }

func (l *lab) accept(id model.NodeID) {
	l.conns++
	l.in[id] = model.InboundLink(l.conns)
	l.step(model.Accepted{Link: l.in[id]})
}

func (l *lab) step(in model.Input) {
	l.m.Step(l.times(), in)
	l.drain()
}

func (l *lab) admin(c model.Command) string {
	_, err := l.m.Admin(l.times(), c)
	l.drain()
	if err != nil {
		return err.Error()
	}
	return ""
}

func (l *lab) drain() {
	l.t.Helper()
	if err := l.m.CheckInvariants(); err != nil {
		l.t.Fatal(err)
	}
	rd := l.m.Ready()
	if rd.Save != nil {
		l.saves++
		if rd.Sync {
			l.syncs++
		}
	}
	for _, d := range rd.Dial {
		l.out[d.Node] = d.Link
	}
	for _, c := range rd.Close {
		l.closed[c] = true
	}
	l.dials = append(l.dials, rd.Dial...)
	l.sent = append(l.sent, rd.Send...)
	l.tasks = append(l.tasks, rd.Tasks...)
	l.promoted = l.promoted || rd.Promote
}

// clear forgets what was recorded.
func (l *lab) clear() {
	l.sent, l.tasks, l.dials, l.saves, l.syncs = nil, nil, nil, 0, 0
	clear(l.closed)
}

// run lets time pass with ticks but without any message.
func (l *lab) run(d model.Millis) {
	for end := l.now + d; l.now < end; {
		l.now += model.TickPeriod
		l.step(model.Tick{})
	}
}

// node is the node of an id, nil if there is none.
func (m *Machine) node(id model.NodeID) *node { return m.nodes.Get(&id) }

// node is what the machine holds about a node.
func (l *lab) node(name string) *node { return l.m.node(nid(name)) }

// msg starts a message as the named node would send it: header as the machine
// sees that node.
func (l *lab) msg(from string, t model.Type) *model.Message {
	n := l.node(from)
	if n == nil {
		return &model.Message{Type: t, Sender: nid(from), Port: 7000, BusPort: 17000, Flags: model.FlagPrimary | model.FlagMyself,
			CurrentEpoch: l.m.nodes.CurrentEpoch(), MFlags: model.MFlagExtData}
	}
	m := &model.Message{Type: t, Sender: n.ID, Port: n.Addr.Port, BusPort: n.Addr.BusPort, CurrentEpoch: l.m.nodes.CurrentEpoch(),
		ConfigEpoch: n.ConfigEpoch, Slots: n.ShareSlots(), Flags: n.Flags&(model.FlagPrimary|model.FlagReplica) | model.FlagMyself | model.FlagLightModule | model.FlagLightPubSub,
		Offset: n.Offset, MFlags: model.MFlagExtData}
	if n.Primary != nil {
		m.ReplicaOf, m.ConfigEpoch, m.Slots = n.Primary.ID, n.Primary.ConfigEpoch, n.Primary.ShareSlots()
	}
	m.Ext.ShardID = n.Shard
	return m
}

// recv delivers a message on the named node's inbound link.
func (l *lab) recv(from string, m *model.Message) {
	id := nid(from)
	if l.in[id] == 0 || l.m.links.Get(l.in[id]) == nil {
		l.accept(id)
	}
	ip := ""
	if n := l.node(from); n != nil {
		ip = n.Addr.IP
	}
	l.step(model.Recv{Link: l.in[id], Msg: m, PeerIP: ip, LocalIP: "10.0.0.1"})
}

// pong delivers a PONG on the machine's own link to the node.
func (l *lab) pong(from string) {
	l.step(model.Recv{Link: l.out[nid(from)], Msg: l.msg(from, model.TypePong), LocalIP: "10.0.0.1"})
}

// gossip delivers a PING of one node with one entry about another.
func (l *lab) gossip(from, about string, flags model.Flags) {
	m := l.msg(from, model.TypePing)
	e := model.GossipEntry{Node: nid(about), Flags: flags, IP: "10.0.0.77", Port: 7000, BusPort: 17000}
	if n := l.node(about); n != nil {
		e.IP, e.Port, e.BusPort = n.Addr.IP, n.Addr.Port, n.Addr.BusPort
	}
	m.Gossip = []model.GossipEntry{e}
	l.recv(from, m)
}

// sentOf lists the recorded messages of a type.
func (l *lab) sentOf(t model.Type) []model.Envelope {
	var list []model.Envelope
	for _, e := range l.sent {
		if e.Msg.Type == t {
			list = append(list, e)
		}
	}
	return list
}

// said tells whether an event with this phrase was recorded.
func (l *lab) said(what string) bool {
	for _, e := range l.tasks {
		if ev, ok := e.(model.Event); ok && strings.Contains(ev.What, what) {
			return true
		}
	}
	return false
}

func taskOf[T model.Task](l *lab) (e T, ok bool) {
	for _, x := range l.tasks {
		if v, is := x.(T); is {
			return v, true
		}
	}
	return e, false
}

// suspect makes the machine suspect a node: silence longer than T, while all
// others stay alive.
func (l *lab) suspect(name string, others ...string) {
	l.t.Helper()
	for range 60 {
		if l.node(name).Is(model.FlagPFail | model.FlagFail) {
			return
		}
		l.run(model.TickPeriod)
		for _, o := range others {
			l.pong(o)
		}
	}
	l.t.Fatalf("%s never suspected", name)
}

// pongFor returns the PONG that the machine would send to a node.
func (m *Machine) pongFor(n *node) *model.Message {
	m.members.Gossip.SendGossip(n.Out, model.TypePong)
	last := len(m.out.Ready.Send) - 1
	msg := m.out.Ready.Send[last].Msg
	m.out.Ready.Send = m.out.Ready.Send[:last]
	return msg
}

// The values of the protocol that tests expect.
const (
	wantMaxEmptyWait    model.Millis = 5000
	wantDrainTime       model.Millis = 60000
	wantWithholdTime    model.Millis = 60000
	wantAddTime         model.Millis = 1000
	wantRandomPingDraws              = 5
)
