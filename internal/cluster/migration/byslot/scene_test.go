package byslot

import (
	"cmp"
	"context"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/route"
	"github.com/skeindb/skein/internal/testkit/labtest"
)

var nodeC = strings.Repeat("c", idLen)

// scene is node B's Mover with a cluster that the test describes. At first node A owns the slots, and B has one key in them.
type scene struct {
	Cluster
	Replication
	n        *labtest.Node
	m        *Mover
	slots    Slots // keySlot and the next
	settings Settings

	owners  [2]string
	nodes   map[string]*Node
	coming  map[string]Coming
	pending string // the results of Await and Give
	err     error
	replies map[string]string // of other nodes, by the beginning of the command; the default is +OK

	importing, migrating, marked, recovering, unaware, cannotOutbid bool

	dividedUntil time.Time // of the second slot

	revoked, setAside bool
}

const keySlot = 15495 // of "a"

func newScene(t *testing.T) *scene {
	s := &scene{n: labtest.New(t, labtest.NewDisk(), 16<<20), slots: someSlots(keySlot, keySlot+1), owners: [2]string{nodeA, nodeA},
		nodes: map[string]*Node{}, replies: map[string]string{},
		settings: Settings{Silence: time.Minute, NodeTimeout: time.Minute, LogLen: 5, WaitsReplicas: true, WritePause: time.Minute}}
	for _, id := range []string{nodeA, nodeB, nodeC} {
		s.nodes[id] = &Node{Primary: true, Shard: id}
	}
	s.m = New(Options{Engine: s.n.E, Log: s.n.Log, Cluster: s, Repl: s, Dial: s.dial, Settings: func() Settings { return s.settings },
		SyncFile: func(context.Context) error { return nil }, BeforeDiscard: func(*Slots) { s.setAside = true }})
	s.n.Serve([]*command.Spec{{Name: "cluster", Group: command.Cluster, Arity: -2, Subs: Specs(s.m)}, TrimSpec(s.m)})
	s.n.Client().Do("SET a value")
	t.Cleanup(func() {
		s.m.Close()
		s.n.Close()
	})
	return s
}

func (s *scene) MyID() string                 { return nodeB }
func (s *scene) Secret() string               { return "the-secret" }
func (s *scene) Replicas() []string           { return nil }
func (s *scene) Owner(slot int) string        { return s.owners[slot-keySlot] }
func (s *scene) Owners(*Slots) []string       { return slices.Compact(slices.Clone(s.owners[:])) }
func (s *scene) Open(slot int) (bool, bool)   { return s.importing, s.migrating || s.Divided(slot) }
func (s *scene) Divided(slot int) bool        { return slot == keySlot+1 && time.Now().Before(s.dividedUntil) }
func (s *scene) Marked() (bool, bool)         { return s.marked && s.importing, s.marked && s.migrating }
func (s *scene) Recovering() bool             { return s.recovering }
func (s *scene) Coming() map[string]Coming    { return s.coming }
func (s *scene) Leave(*Slots)                 {}
func (s *scene) Revoke(*Slots, string)        { s.revoked = true }
func (s *scene) Outbid(*Slots, string) bool   { return !s.cannotOutbid }
func (s *scene) Append([]byte)                {}
func (s *scene) KnowImports() bool            { return false }
func (s *scene) UnawareReplica([]string) bool { return s.unaware }

func (s *scene) Await(string, *Slots, string) (string, error)     { return s.pending, s.err }
func (s *scene) Give(string, *Slots, string) (string, error)      { return s.pending, s.err }
func (s *scene) Take(*Slots, string, time.Time) error             { s.ownAll(); return nil }
func (s *scene) AwaitMembers(context.Context, time.Duration) bool { return true }

func (s *scene) AwaitReplicas(context.Context, time.Duration) bool {
	time.Sleep(time.Millisecond) // in virtual time, everything else comes first
	return true
}

func (s *scene) Node(id string) (Node, bool) {
	if n := s.nodes[id]; n != nil {
		return *n, true
	}
	return Node{}, false
}

func (s *scene) dial(context.Context, string, string) (net.Conn, error) {
	near, far := net.Pipe()
	go func() {
		defer far.Close()
		for in := resp.NewReader(far); ; {
			request, err := in.Next()
			if err != nil {
				return
			}
			line, reply := "", "+OK"
			for _, word := range request.Elems {
				line = strings.TrimSpace(line + " " + word.Text())
				reply = cmp.Or(s.replies[line], reply)
			}
			io.WriteString(far, reply+"\r\n")
		}
	}()
	return near, nil
}

func (s *scene) unchanged() {}
func (s *scene) ownAll()    { s.owners = [2]string{nodeB, nodeB} }
func (s *scene) demote()    { s.n.E.SetView(&route.View{Replica: true}) }
func (s *scene) flush()     { s.n.Client().Do("FLUSHDB") }

func (s *scene) track() {
	s.m.fromPrimary(&Msg{Kind: MsgEstablish, Source: nodeA, Name: jobN, Slots: s.slots})
}

// key says what has become of the key.
func (s *scene) key() string {
	s.m.wg.Wait()
	switch st := s.n.E.Store; {
	case st.SlotKeys(keySlot) == 0 && s.setAside:
		return "set aside"
	case st.SlotKeys(keySlot) == 0:
		return "deleted"
	case st.SlotHidden(keySlot):
		return "hidden"
	}
	return "visible"
}

// export makes B the source of a job in some state.
func (s *scene) export(state State) *exporter {
	s.ownAll()
	x := s.m.newExporter(Job{Name: jobN, Slots: s.slots, Source: nodeB, Target: nodeA, Safe: s.settings.Safe})
	x.x.State, s.m.exports = state, []*exporter{x}
	return x
}

// receive makes B the target of a job in some state.
func (s *scene) receive(state State) *importer {
	conn := new(heldConn)
	i := &importer{m: s.m, s: s.n.E.Open(conn), conn: conn, name: jobN, source: nodeA, slots: s.slots, safe: s.settings.Safe}
	i.i = NewImport(Job{Name: jobN, Slots: s.slots, Safe: i.safe}, s.m.limits(), s.m.now())
	i.i.State, s.m.imports = state, []*importer{i}
	return i
}

// variants are changes to a scene, each with a part of the expected outcome. "" expects an empty one.
type variants []struct {
	name   string
	change func(*scene)
	want   string
}

// play runs each variant in a new scene, in virtual time. outcome calls change at the right moment.
func play(t *testing.T, outcome func(s *scene, change func()) string, all variants) {
	for _, v := range all {
		t.Run(v.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newScene(t)
				if got := outcome(s, func() { v.change(s) }); !strings.Contains(got, v.want) || v.want == "" && got != "" {
					t.Errorf("got %q, want %q", got, v.want)
				}
			})
		})
	}
}
