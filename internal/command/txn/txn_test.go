package txn_test

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/request"
	"github.com/skeindb/skein/internal/command/txn"
	"github.com/skeindb/skein/internal/command/watch"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/testkit/testrequest"
)

func TestRequestHasTheQueuedAndTheWatchedKeys(t *testing.T) {
	k := testrequest.New(t)
	var watches watch.Table
	var watcher watch.Watcher
	watches.Init(func(bool) {})
	watches.Add(&watcher, watch.Key{Name: "w"}, false, 0)
	var q txn.Queue
	k.Queue(&q, "MSET a 1 b 2")
	k.Queue(&q, "GET c")

	r := k.Exec(&q, &watcher)
	names := ""
	for _, key := range r.Ctx.Keys {
		names += string(r.Ctx.Argv[key.Arg])
	}
	var want store.StripeSet
	for _, name := range "abcw" {
		want.Add(hashslot.Slot([]byte{byte(name)}))
	}
	if names != "abc" || r.Queue.Locks != want || r.Is(request.Global) {
		t.Errorf("keys %q, %d locks, global %v", names, r.Queue.Locks.Len(), r.Is(request.Global))
	}

	w := txn.Watches{Table: &watches, Watcher: &watcher, Store: k.Store}
	before := w.Hold(r.Ctx)
	watches.Touch(0, []byte("w"), "set")
	if !before || w.Hold(r.Ctx) {
		t.Errorf("the watch holds before a change: %v, after it: %v", before, w.Hold(r.Ctx))
	}
}

func TestTransactionThatMayUseOtherKeysNeedsAllLocks(t *testing.T) {
	k := testrequest.New(t)
	for _, tt := range []struct {
		lines   string
		program *command.Program
		global  bool
	}{
		{"SCRIPT k;", &command.Program{}, false},
		{"SCRIPT k;", &command.Program{Undeclared: true}, true},
		{"SCRIPT k;", &command.Program{Stateful: true}, true},
		{"SCRIPT k;", nil, true},
		{"GET k;FLUSH", nil, true},
	} {
		k.Program = tt.program
		if r := k.Request(tt.lines); r.Is(request.Global) != tt.global || r.Is(request.Alone) != tt.global {
			t.Errorf("%s with %+v has the traits %b", tt.lines, tt.program, r.Traits)
		}
	}
}

func TestTransactionRunsDuringALoadOnlyIfEachCommandDoes(t *testing.T) {
	k := testrequest.New(t)
	for lines, want := range map[string]bool{"SELECT 1;": true, "SELECT 1;GET k": false} {
		if got := k.Request(lines).All&command.Loading != 0; got != want {
			t.Errorf("%s runs: %v", lines, got)
		}
	}
}

func TestFailedTransactionHasNoKeys(t *testing.T) {
	k := testrequest.New(t)
	var q txn.Queue
	k.Queue(&q, "SET k v")
	q.Fail()
	if r := k.Exec(&q, new(watch.Watcher)); len(r.Ctx.Keys) > 0 || !r.Is(request.Aborts) {
		t.Errorf("%d keys, traits %b", len(r.Ctx.Keys), r.Traits)
	}

	q.Discard(false)
	k.Queue(&q, "GET k")
	if r := k.Exec(&q, new(watch.Watcher)); len(r.Ctx.Keys) != 1 || r.MayWrite() || r.Is(request.Aborts) {
		t.Errorf("the next transaction has %d keys and the traits %b, and writes: %v", len(r.Ctx.Keys), r.Traits, r.MayWrite())
	}
}

func TestLongQueueKeepsItsOrderWhileIdle(t *testing.T) {
	k := testrequest.New(t)
	const n = 2500
	var q txn.Queue
	for i := range n {
		k.Queue(&q, fmt.Sprint("GET ", i))
		q.LetGo()
	}

	k.Exec(&q, new(watch.Watcher))
	if len(q.Commands()) != n {
		t.Fatalf("%d commands, want %d", len(q.Commands()), n)
	}
	for i, p := range q.Commands() {
		if string(p.Argv[1]) != strconv.Itoa(i) {
			t.Fatalf("command %d is %s", i, p.Argv)
		}
	}
}

func TestConditionsAreAReadOfTheRequest(t *testing.T) {
	k := testrequest.New(t)
	var q txn.Queue
	k.Queue(&q, "DEL a")
	for range 2 { // a transaction may be planned again
		r := k.Exec(&q, new(watch.Watcher), "NX b", "IFNE c v")
		names := ""
		for _, key := range r.Ctx.Keys {
			names += string(r.Ctx.Argv[key.Arg])
		}
		if names != "bca" || r.Queue.Locks.Len() != 3 || r.All&command.ReadOnly == 0 {
			t.Errorf("keys %q, %d locks, flags %v", names, r.Queue.Locks.Len(), r.All.Names())
		}
		if len(q.Commands()) != 1 || len(r.Sent()) != 6 {
			t.Errorf("%d commands, sent as %q", len(q.Commands()), r.Sent())
		}
		if hold, errText := q.ConditionsHold(r.Ctx, k.Store); !hold || errText != "" {
			t.Errorf("on an empty store: %v, %q", hold, errText)
		}
	}
}
