package types

import (
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/rdb"
)

// A slot on the move is a RESTORE for each key, so one of a small value allocates nothing.
// The buffers that it keeps leave nothing of one value in the next.
func TestRestoreAllocatesNothing(t *testing.T) {
	w := newHarness(t)
	w.do("SET", "text", strings.Repeat("s", 400))
	w.do("HSET", "hash", "f", "1", "g", "x")
	w.do("RPUSH", "list", "a", "b", strings.Repeat("l", 300))
	w.do("SET", "number", "12345")
	for _, key := range []string{"text", "hash", "list", "number", "text"} {
		argv := [][]byte{[]byte("RESTORE"), []byte("copy"), []byte("0"), []byte(w.ask("DUMP", key).Text()), []byte("REPLACE")}
		w.run(argv...)
		if n := testing.AllocsPerRun(100, func() { w.run(argv...) }); n != 0 && !raceEnabled {
			t.Errorf("RESTORE of a %s allocates %v times", key, n)
		}
		if got, want := w.ask("DUMP", "copy").Text(), w.ask("DUMP", key).Text(); got != want {
			t.Errorf("RESTORE of a %s made %q, want %q", key, got, want)
		}
	}
}

// XSETID can lower the last ID below deleted entries that are still in a node. Such a stream must load.
func TestStreamWithLoweredLastIDLoads(t *testing.T) {
	w := newHarness(t)
	w.limits.StreamEntries = 3
	w.c.Env.SetLimits(&w.limits)
	for _, command := range [][]string{{"XADD", "s", "1", "f", "v"}, {"XADD", "s", "7", "f", "v"}, {"XDEL", "s", "7"},
		{"XSETID", "s", "8", "MAXDELETEDID", "1"}, {"XSETID", "s", "2"}, {"XADD", "s", "3", "f", "v"}, {"XADD", "s", "4", "f", "v"}} {
		w.do(command...)
		if got := w.ask("RESTORE", "copy", "0", w.ask("DUMP", "s").Text(), "REPLACE").Text(); got != "OK" {
			t.Errorf("RESTORE after %v: %s", command, got)
		}
	}
	if got := w.ask("XRANGE", "copy", "2", "+").Elems; len(got) != 2 {
		t.Errorf("the copy has %d entries from ID 2 on, want 2", len(got))
	}
}

// Copies that come with an older ticket than one that was seen are refused. The ticket goes no further.
func TestTicketsOfCopies(t *testing.T) {
	w := newHarness(t)
	w.do("SET", "k", "v")
	payload := w.ask("DUMP", "k").Text()
	send := func(ticket string) string {
		return w.ask("RESTORE-ASKING", "copy", "0", payload, "REPLACE", "TICKET", ticket).Text()
	}
	if got := send("5"); got != "OK" {
		t.Error(got)
	}
	if log := w.propagated(); len(log) != 1 || len(log[0]) != 6 || string(log[0][4]) != "REPLACE" {
		t.Errorf("effects: %q", log)
	}
	w.c.Env.Copies.Admit(command.MakeKey(1, []byte("copy")).Slot, 7)
	for ticket, want := range map[string]string{"6": "ERR The MIGRATE that sent this key was abandoned", "8": "OK"} {
		if got := send(ticket); got != want {
			t.Errorf("ticket %s: %s", ticket, got)
		}
	}
	if got := w.ask("RESTORE", "copy", "0", payload, "TICKET", "9").Text(); got != command.ErrSyntax {
		t.Errorf("RESTORE with a ticket: %s", got)
	}
}

// No command can record an empty producer or idempotent ID, so a rewritten append-only file could not.
func TestRestoreRefusesEmptyIdempotentIDs(t *testing.T) {
	w := newHarness(t)
	body := bodyOf(w, "XADD k IDMP producer request * f v")
	for _, name := range []string{"\x08producer", "\x07request"} {
		payload := rdb.AppendDumpFooter([]byte(strings.Replace(body, name, "\x00", 1)), 0)
		if got := w.do("RESTORE", "k2", "0", string(payload)); got != "-ERR Bad data format" {
			t.Errorf("RESTORE without %q: %s", name, got)
		}
	}
}
