package bus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/skeindb/skein/internal/base/clock"
	"github.com/skeindb/skein/internal/base/disk/disktest"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/testkit/fakepeer"
	"github.com/skeindb/skein/internal/testkit/labtest"
)

// besideScriptedNode returns the bus of primary a, which does not run. Its replica r answers a command with
// the reply for its longest beginning, by default +OK. heard gets the commands.
func besideScriptedNode(replies map[string]string) (b *Bus, v *model.View, heard *[]string) {
	heard = new([]string)
	dial := func(context.Context, model.Addr) (net.Conn, error) {
		near, far := net.Pipe()
		go func() {
			in := resp.NewReader(far)
			for request, err := in.Next(); err == nil; request, err = in.Next() {
				line, reply := "", "+OK\r\n"
				for _, word := range request.Elems {
					line = strings.TrimSpace(line + " " + word.Text())
					reply = cmp.Or(replies[line], reply)
				}
				*heard = append(*heard, line)
				io.WriteString(far, reply)
			}
		}()
		return near, nil
	}
	b = &Bus{clock: new(clock.Clock), opt: Options{Transport: clientPorts{dial: dial}, Repl: new(fakeRepl), Log: slog.New(slog.DiscardHandler)}}
	v = &model.View{Nodes: []*model.NodeView{{ID: fakepeer.ID("a")}, {ID: fakepeer.ID("r"), Primary: fakepeer.ID("a"), Addr: model.Addr{IP: "127.0.0.1"}}}}
	b.view.Store(v)
	return b, v, heard
}

func TestHandOverNeedsAReplicaWithEveryWrite(t *testing.T) {
	const level = "role:slave master_replid:x slave_repl_offset:100 "
	for _, tt := range []struct {
		info           string
		outsider, want bool
	}{
		{info: level, want: true},
		{info: level, outsider: true},
		{info: level + "slave_repl_offset:99"},
		{info: level + "master_replid:y"},
		{info: level + "role:master"},
		{info: level + "skein_change_offset:?"},
	} {
		synctest.Test(t, func(t *testing.T) {
			b, v, _ := besideScriptedNode(map[string]string{"INFO": string(resp.AppendBulkString(nil, strings.ReplaceAll(tt.info, " ", "\r\n")))})
			var to Successors
			if !tt.outsider {
				to.Preferred = []string{v.Nodes[1].ID.String()}
			}
			if chosen := b.replicaWith(t.Context(), to, "x", 100) != nil; chosen != tt.want {
				t.Errorf("%+v: chosen: %v", tt, chosen)
			}
		})
	}
}

func TestHandOverTakesALastResortOnlyIfThePreferredReplicaDoesNotAnswer(t *testing.T) {
	level := string(resp.AppendBulkString(nil, "role:slave\r\nmaster_replid:x\r\nslave_repl_offset:100"))
	for delay, want := range map[time.Duration]string{preferencePatience / 2: "b", time.Hour: "r"} {
		synctest.Test(t, func(t *testing.T) {
			b, v, _ := besideScriptedNode(map[string]string{"INFO": level})
			other, _, _ := besideScriptedNode(map[string]string{"INFO": level})
			slow := &model.NodeView{ID: fakepeer.ID("b"), Primary: v.Nodes[0].ID, Addr: model.Addr{IP: "127.0.0.2"}}
			v.Nodes = append(v.Nodes, slow)
			prompt := b.opt.Transport.(clientPorts).dial
			b.opt.Transport = clientPorts{dial: func(ctx context.Context, a model.Addr) (net.Conn, error) {
				if a != slow.Addr {
					return prompt(ctx, a)
				}
				select {
				case <-time.After(delay):
					return other.opt.Transport.(clientPorts).dial(ctx, a)
				case <-ctx.Done():
					return nil, ctx.Err()
				}
			}}

			ctx, cancel := context.WithTimeout(t.Context(), handOverPatience)
			defer cancel()
			to := Successors{Preferred: []string{slow.ID.String()}, LastResorts: []string{v.Nodes[1].ID.String()}}
			if got := b.replicaWith(ctx, to, "x", 100); got == nil || got.ID != fakepeer.ID(want) || ctx.Err() != nil {
				t.Errorf("with an answer after %v: chose %v (%v), want %s", delay, got, ctx.Err(), want)
			}
		})
	}
}

// A late order would replace a primary that has accepted writes since.
func TestRestartedPrimarySendsNoOutdatedFailover(t *testing.T) {
	for _, tt := range []struct {
		follows          string
		recovering, want bool
	}{{"a", true, true}, {"a", false, false}, {"b", true, false}} {
		synctest.Test(t, func(t *testing.T) {
			line := fmt.Sprintf("%s 127.0.0.1:1@2 myself,slave %s 0 0 1 connected\n", fakepeer.ID("r"), fakepeer.ID(tt.follows))
			b, v, heard := besideScriptedNode(map[string]string{"CLUSTER NODES": string(resp.AppendBulkString(nil, line))})
			v.Recovery.Active = tt.recovering
			if b.promote(v.Nodes[1]); slices.Contains(*heard, "CLUSTER FAILOVER FORCE") != tt.want {
				t.Errorf("%+v: the replica gets %q", tt, *heard)
			}
		})
	}
}

func TestOnlyTheOwnerInChargeHasCopiesDeleted(t *testing.T) {
	const slot = 15495
	synctest.Test(t, func(t *testing.T) {
		b, v, _ := besideScriptedNode(nil)
		v.Targets = map[uint16]uint16{slot: 1}
		attempts := 0
		b.opt.DeleteCopies = func(context.Context, *model.View, *model.NodeView, uint16) error {
			attempts++
			if attempts < 3 {
				return io.EOF
			}
			return nil
		}

		for _, v.Safe = range []model.SafeLead{{}, {Leads: true, Moves: []model.SlotMove{{Stage: model.MoveGiven, Slots: one(slot)}}}} {
			b.ClearCopies(slot)
			if attempts > 0 {
				t.Fatal("a source that may have lost the slot has copies deleted")
			}
		}
		v.Safe.Moves = nil
		b.ClearCopies(slot)
		if attempts != 3 {
			t.Errorf("%d attempts, of which the third would succeed", attempts)
		}
	})
}

func TestKeysThatMayExistNowhereElseAreSetAsideFirst(t *testing.T) {
	n := labtest.New(t, labtest.NewDisk(), 16<<20)
	defer n.Close()
	n.Serve()
	var kept int
	keep := func() { kept = n.E.Store.SlotKeys(15495) }
	a := &applier{b: &Bus{known: known{log: n.Log},
		opt: Options{Engine: n.E, Log: n.Log, BeforeDelete: func(int) { keep() }, BeforeLateDelete: func(*model.SlotSet) { keep() }}}}
	for _, task := range []model.DropSlotKeys{{Unmoved: true}, {Late: true}} {
		n.Client().Do("SET a 1")
		task.Slots, kept = one(15495), 0
		if a.carryOut(task); kept != 1 {
			t.Errorf("late: %v: %d keys were there to be set aside", task.Late, kept)
		}
	}
}

// As a new node it would overwrite the file, and forget its slots and its votes.
func TestUnreadableNodesConfStopsTheStart(t *testing.T) {
	o := newNode(t).options()
	o.FS, o.NoLock = disktest.FailRead(labtest.NewDisk(), 1), true
	if _, err := New(o); !errors.Is(err, syscall.EIO) {
		t.Errorf("got %v", err)
	}
}
