package aside

import (
	"syscall"
	"testing"

	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/durable/aof"
)

func TestSwitchedOffLogIsSetAsideButNeverLeftOutdated(t *testing.T) {
	log := aof.Files{Dir: "data", Names: []string{"incr", "manifest"}}
	write := func(n *node, text string) {
		for _, name := range log.Names {
			if err := disk.AtomicWrite(n.fs, "data/"+name, []byte(text), true); err != nil {
				t.Fatal(err)
			}
		}
	}
	rebased := func(n *node) {
		n.k.BeforeRebase(log)
		n.k.BeforeReplace(log, true)
		write(n, "snapshot")
		n.k.Closed(log, false)
	}
	switchOffTwice := func(n *node, flush string, keysAfter int) {
		n.Client().Do(flush)
		n.resize(keysAfter)
		write(n, "earlier")
		n.k.Closed(log, true)
		rebased(n)
		write(n, "commands")
		n.k.Closed(log, true)
	}
	for _, tt := range []struct {
		name     string
		before   func(*node)
		replaced bool
		copy     string
	}{
		{"the first save", func(*node) {}, true, "commands"},
		{"the second save", rebased, true, "commands"},
		{"someone has put a backup in place", func(n *node) { write(n, "backup") }, false, ""},
		{"after the first save", func(n *node) { rebased(n); write(n, "backup") }, false, "commands"},
		{"and the log is switched on", func(n *node) { write(n, "backup"); n.Set("appendonly", "yes") }, true, "backup"},
		{"the log is only being rebuilt", func(n *node) { n.Set("appendonly", "yes") }, true, ""},
		{"set-aside-ttl is 0", func(n *node) { n.Set("set-aside-ttl", "0") }, true, ""},
		{"the disk is full", func(n *node) { n.fs.FailAt(1, syscall.ENOSPC) }, true, ""},
		{"the copy of a loss is in the way", func(n *node) {
			write(n, "a far greater loss")
			n.k.aof.put(n.k.aofPlace(log), note{Shrunk: true})
			write(n, "commands")
		}, true, "a far greater loss"},
		{"an earlier log had a flush of nothing", func(n *node) { n.resize(0); switchOffTwice(n, "FLUSHALL", 10) }, true, "commands"},
		{"an earlier log had a flush", func(n *node) { switchOffTwice(n, "FLUSHDB", 1) }, true, "earlier"},
		{"a rewrite, after a flush", func(n *node) { n.Client().Do("FLUSHDB"); n.resize(1); n.k.BeforeReplace(log, true) }, true, "commands"},
		{"a rewrite, without one", func(n *node) { n.k.BeforeReplace(log, true) }, true, ""},
	} {
		n := newNode(t, 10, 10)
		write(n, "commands")
		n.k.Closed(log, true)
		tt.before(n)

		replaced := n.k.BeforeRebase(log) == nil && n.k.BeforeReplace(log, true) == nil
		copied, _ := disk.ReadFile(n.fs, "data.aside/incr")
		if replaced != tt.replaced || string(copied) != tt.copy || n.k.own.Unlogged == replaced {
			t.Errorf("%s: replaced: %v, the copy has %q, the stamp says that the log is outdated: %v", tt.name, replaced, copied, n.k.own.Unlogged)
		}
	}
}
