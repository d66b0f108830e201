package bus

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/skeindb/skein/internal/base/disk/disktest"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/testkit/fakepeer"
)

// movingNode owns a quarter of the slots, on a file system that a test can stop; b owns
// another.
func movingNode(t *testing.T) (n *node, g *disktest.FS, b *fakepeer.Peer) {
	g = disktest.New()
	n = newNodeWith(t, func(o *Options) {
		g.Mkdir(filepath.Dir(o.Path))
		o.FS, o.BootID = g, fmt.Sprint("boot ", g.Crashes())
		o.Transport = clientPorts{dial: func(context.Context, model.Addr) (net.Conn, error) { return nil, errors.New("b is no server") }}
		tuned(o, func(s *model.Settings) { s.NodeTimeout, s.RequireFullCoverage = 15000, false })
	})
	n.is("CLUSTER ADDSLOTSRANGE 0 4095", "+OK\r\n")
	b = fakepeer.Primary(t, "b", 2, quarter(1))
	fakepeer.Meet(n.port, b)
	n.client().do("CLUSTER BUMPEPOCH") // else the first slot brings a new epoch, which is saved at once
	return n, g, b
}

// What CLUSTER SETSLOT was answered OK for is known to the next process, though the last
// one was killed at once.
func TestSetSlotOutlivesKill(t *testing.T) {
	n, g, b := movingNode(t)
	theirs := 4096
	for _, step := range []struct {
		cmd  string
		done func(v *model.View) bool
	}{
		{fmt.Sprintf("SETSLOT %d IMPORTING %s", theirs, b.ID), func(v *model.View) bool { return v.ImportingFrom(theirs) != nil }},
		{fmt.Sprintf("SETSLOT %d NODE %s", theirs, n.id()), func(v *model.View) bool { return v.Owner(theirs) == v.Myself() }},
		{fmt.Sprintf("SETSLOT 5 MIGRATING %s", b.ID), func(v *model.View) bool { return v.MigratingTo(5) != nil }},
		{fmt.Sprintf("SETSLOT 5 NODE %s", b.ID), func(v *model.View) bool { return v.Owner(5) != v.Myself() }},
	} {
		n.is("CLUSTER "+step.cmd, "+OK\r\n")
		g.Fail(func(string, string) error { return errors.New("killed") })
		n.Close()
		g.Fail(nil)
		n.open()
		if !step.done(n.View()) {
			t.Fatalf("%s is forgotten", step.cmd)
		}
	}
}

// So is a slot that was taken from a dead node, by DELSLOTS and ADDSLOTS. redis-cli does
// this with thousands, one after another: they do not wait for the disk one by one.
func TestAddSlotsOutlivesKill(t *testing.T) {
	n, g, _ := movingNode(t)
	const first, count = 4100, 50
	var syncs atomic.Int64
	g.Fail(func(op, _ string) error {
		if op == "sync" {
			syncs.Add(1)
		}
		return nil
	})
	for slot := first; slot < first+count; slot++ {
		n.is(fmt.Sprint("CLUSTER DELSLOTS ", slot), "+OK\r\n")
		n.is(fmt.Sprint("CLUSTER ADDSLOTS ", slot), "+OK\r\n")
	}
	if got := syncs.Load(); got > count { // each tick makes one
		t.Errorf("%d syncs for %d slots", got, count)
	}
	g.Fail(func(string, string) error { return errors.New("killed") })
	n.Close()
	g.Fail(nil)
	n.open()
	v := n.View()
	for slot := first; slot < first+count; slot++ {
		if v.Owner(slot) != v.Myself() {
			t.Fatalf("ADDSLOTS %d is forgotten", slot)
		}
	}
}

// A key that is written to a slot which has just come outlives a crash of the machine,
// and so the slot does.
func TestSlotOutlivesPowerLossWithItsFirstKey(t *testing.T) {
	for seed := range uint64(5) {
		n, g, b := movingNode(t)
		const key, slot = "c", 7365
		until(t, "the cluster up", func() string {
			if n.View().State != model.StateOK {
				return n.client().do("CLUSTER INFO")
			}
			return ""
		})
		n.is(fmt.Sprintf("CLUSTER SETSLOT %d IMPORTING %s", slot, b.ID), "+OK\r\n")
		n.is(fmt.Sprintf("CLUSTER SETSLOT %d NODE %s", slot, n.id()), "+OK\r\n")
		n.is("SET "+key+" v", "+OK\r\n")
		g.StopAt(1)
		n.Close()
		g.Crash(rand.New(rand.NewPCG(seed, 5)))
		n.open()
		if v := n.View(); v.Owner(slot) != v.Myself() {
			t.Errorf("seed %d: the slot is another's after the crash", seed)
		}
		n.Close()
	}
}

// Of the notes the last whole one counts, if it follows the file.
func TestNotes(t *testing.T) {
	f := disktest.New()
	f.Mkdir("d")
	var n notes
	n.open(f, "d/n", "one")
	first, second := []byte("one\ntwo # 1 2\n"), []byte("three\n")
	if n.last(7) != nil {
		t.Error("a note in an empty file")
	}
	n.add(first, 7)
	n.add(second, 7)
	whole, _ := f.Stat("d/n")
	for cut := whole; cut >= 0; cut-- {
		n.f.Truncate(cut)
		n.f.Seek(0, 0)
		want := ""
		switch {
		case cut == whole:
			want = string(second)
		case cut >= whole-int64(len(second))-int64(len("# 6 00000000\n")):
			want = string(first)
		}
		if got := string(n.last(7)); got != want {
			t.Fatalf("cut to %d of %d: %q, want %q", cut, whole, got, want)
		}
		n.f.Seek(0, 0)
		if n.last(8) != nil {
			t.Fatal("a note to another file counts")
		}
	}
}
