package byslot

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/testkit/labtest"
)

// stream is what a primary tells its replicas.
type stream [][]byte

// real are the messages that every replica runs, without PINGs.
func (s stream) real(t *testing.T) (msgs []Msg) {
	t.Helper()
	for _, cmd := range s {
		var p resp.Parser
		argv, _, err := p.Next(cmd, nil)
		if err != nil {
			t.Fatal(err)
		}
		if string(argv[0]) == "PING" {
			continue
		}
		m, errText := ParseMsg(argv[2:])
		if errText != "" {
			t.Fatalf("%q: %s", argv, errText)
		}
		msgs = append(msgs, m)
	}
	return msgs
}

// A Valkey replica is told of an import once, in the form that it takes, and of its end if
// it knows of it; a snapshot lists it in between. Where a replica would refuse that, none is.
func TestValkeyReplicasAreTold(t *testing.T) {
	for _, know := range []bool{true, false} {
		n := labtest.New(t, labtest.NewDisk(), 64<<20)
		var out stream
		m := New(Options{Engine: n.E, Log: n.Log, Cluster: new(oneOwner),
			Settings: func() Settings { return Settings{Silence: time.Minute, NodeTimeout: time.Second, LogLen: 5} },
			Repl:     fakeRepl{appended: func(cmd []byte) { out = append(out, cmd) }, knowImports: know}})
		i := &importer{m: m, name: jobN, source: nodeA, slots: someSlots(5, 6, 9)}
		m.tell(i.hello())
		m.tellValkey(i)
		m.tell(i.hello()) // as every second
		listed := m.SlotImports()
		m.over(&Msg{Kind: MsgFinish, Name: jobN, State: Cancelled})
		m.over(&Msg{Kind: MsgFinish, Name: jobN, State: Cancelled}) // a second time
		msgs := out.real(t)
		if !know {
			if len(msgs)+len(listed) > 0 {
				t.Errorf("replicas that do not know the command are sent %v, listed %v", msgs, listed)
			}
			n.Close()
			continue
		}
		if len(msgs) != 2 || !msgs[0].Valkey || msgs[0].Slots != i.slots || msgs[1].Kind != MsgFinish || msgs[1].State != Failed {
			t.Errorf("told %+v", msgs)
		}
		if len(listed) != 1 || listed[0].Job != jobN || len(listed[0].Slots) != 2 || listed[0].Slots[1] != [2]uint16{9, 9} {
			t.Errorf("a snapshot lists %v", listed)
		}
		if after := m.SlotImports(); len(after) != 0 {
			t.Errorf("after the end a snapshot lists %v", after)
		}
		n.Close()
	}
}

// A replica knows of an import by its primary's word, of either kind, or by a snapshot. What
// a Valkey told is true until it says otherwise, since it does not repeat it.
func TestImportsOfPrimary(t *testing.T) {
	primary := labtest.New(t, labtest.NewDisk(), 64<<20)
	defer primary.Close()
	var out stream
	p := New(Options{Engine: primary.E, Repl: fakeRepl{appended: func(cmd []byte) { out = append(out, cmd) }, knowImports: true}})
	i := &importer{m: p, name: jobN, source: nodeA, slots: someSlots(5)}
	p.tell(i.hello())
	p.tellValkey(i)
	for _, tt := range []struct {
		name    string
		begin   func(m *Mover)
		repeats bool
	}{
		{"a Valkey's stream", func(m *Mover) { m.fromStream(&out.real(t)[0]) }, false},
		{"a Skein's stream", func(m *Mover) {
			var q resp.Parser
			argv, _, _ := q.Next(out[0], nil)
			m.Ping([]byte("no message"))
			m.Ping(argv[1])
			m.fromStream(&out.real(t)[0])
		}, true},
		{"a snapshot", func(m *Mover) { m.Synced(p.SlotImports()) }, false},
	} {
		n := labtest.New(t, labtest.NewDisk(), 64<<20)
		n.Serve()
		m := New(Options{Engine: n.E, Log: n.Log, Cluster: new(oneOwner), Repl: fakeRepl{appended: func([]byte) {}},
			Settings: func() Settings { return Settings{Silence: time.Minute, NodeTimeout: time.Second, LogLen: 5} }})
		n.Client().Do("SET k v")
		tt.begin(m)
		if !n.E.Store.SlotHidden(5) || len(m.SlotImports()) != 1 {
			t.Errorf("%s: the slot is not hidden, or not listed", tt.name)
		}
		m.start = m.start.Add(-2 * forgetAfter * time.Millisecond) // as if that time had passed
		m.tickTracked(true)
		if hidden := n.E.Store.SlotHidden(5); hidden == tt.repeats {
			t.Errorf("%s: hidden %v after a long silence", tt.name, hidden)
		}
		m.Synced(nil) // a new snapshot without it
		if n.E.Store.SlotHidden(5) || len(m.SlotImports()) != 0 {
			t.Errorf("%s: still hidden or listed after a snapshot that does not list it", tt.name)
		}
		if j := m.jobs(); len(j) != 1 || !strings.Contains(j[0].Message, "primary") {
			t.Errorf("%s: jobs %+v", tt.name, j)
		}
		n.Close()
	}
}

// fakeRepl is replication without replicas. Methods that a test does not provide for panic.
type fakeRepl struct {
	Replication
	appended    func(cmd []byte)
	await       func(context.Context, time.Duration) bool
	knowImports bool
}

func (f fakeRepl) Append(cmd []byte)            { f.appended(cmd) }
func (f fakeRepl) KnowImports() bool            { return f.knowImports }
func (f fakeRepl) UnawareReplica([]string) bool { return false }

func (f fakeRepl) AwaitReplicas(ctx context.Context, limit time.Duration) bool {
	return f.await(ctx, limit)
}
