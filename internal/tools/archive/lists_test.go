package archive

import (
	"bytes"
	"reflect"
	"strings"
	"testing"
)

// agedWriter has so many more snapshots and gaps, and no manifest that lists them itself.
func agedWriter(t *testing.T, n int) *writer {
	w := newWriter(t)
	for range n {
		w.b.AddGap(Gap{From: w.b.To, To: w.b.To + 1})
		w.b.To += 2
		w.snapshot()
	}
	for range keptManifests + 1 {
		w.check(w.save())
	}
	return w
}

func TestCommitCostsTheSameAtAnyAge(t *testing.T) {
	cost := func(w *writer) (size, requests int) {
		w.m.requests = 0
		w.commit("a")
		return len(w.m.files[w.b.ID+"/"+manifestPath(w.b.Seq)]), w.m.requests
	}
	old := agedWriter(t, 500)
	youngSize, youngRequests := cost(agedWriter(t, 0))
	if size, requests := cost(old); size > youngSize || requests > youngRequests {
		t.Errorf("%d bytes in %d requests, and at first %d in %d", size, requests, youngSize, youngRequests)
	}
	if n := testing.AllocsPerRun(5, func() { old.b.Shape() }); n > 0 {
		t.Errorf("an unchanged shape takes %v allocations", n)
	}
}

func TestChangesOfLongListsAreStored(t *testing.T) {
	w := agedWriter(t, 20)
	for i, change := range []func(){
		w.snapshot,
		func() { w.b.Snapshots[3].Until = w.b.To },
		func() { w.b.Snapshots[4].Missing = true },
		func() { w.b.AddGap(Gap{From: w.b.To - 1, To: w.b.To}) },
		func() { w.b.Users = append(w.b.Users, Note{File: w.b.Snapshots[9].File}) },
		func() { w.b.Topology = w.b.Users },
		func() { w.b.Layouts = append(w.b.Layouts, Layout{w.b.To, w.b.Layouts[0].Parts}) },
		w.b.BeginRun,
		func() { w.b.Trim(w.b.Snapshots[2].Time) },
	} {
		change()
		w.commit("abc")
		s, err := w.a.Survey(t.Context(), w.stored(), 0)
		w.check(err)
		w.check(w.a.Remove(t.Context(), w.b.ID, s.Garbage...))

		b := w.stored()
		if !reflect.DeepEqual(b.lists(), w.b.lists()) || len(b.Damage) > 0 || len(w.m.matching("/index-")) != 1 {
			t.Errorf("change %d: stored are %+v in %q, with the damage %v", i, b.lists(), w.m.matching("/index-"), b.Damage)
		}
	}
}

func TestLongListsSurviveTheLossOfAnyKindOfFile(t *testing.T) {
	for _, kind := range []string{"/index-", kindCheckpoint, "manifest"} {
		w := agedWriter(t, 20)
		w.commit("ab")
		for _, name := range w.m.matching(kind) {
			delete(w.m.files, name)
		}
		if b := w.stored(); !reflect.DeepEqual(b.lists(), w.b.lists()) || b.To != w.b.To || w.log() != "ab" {
			t.Errorf("without %s: %d snapshots, and the log %q up to %s", strings.Trim(kind, "/-"), len(b.Snapshots), w.log(), b.To)
		}
	}
}

// An older release would take a manifest without its lists for one whose snapshots are garbage.
func TestOnlyManifestsWithoutListsHaveTheNewFormat(t *testing.T) {
	w := agedWriter(t, 20)
	expect := func(when, start string) {
		if text := w.m.files[w.b.ID+"/"+manifestPath(w.stored().Seq)]; !bytes.HasPrefix(text, []byte(start)) {
			t.Errorf("%s: the manifest begins with %.12s", when, text)
		}
	}
	expect("running", `{"format":3`)

	_, _, err := w.a.TrimNow(t.Context(), w.b.ID, w.b.Snapshots[2].Time)
	w.check(err)
	expect("pruned", `{"format":2`)

	w = w.takeOver()
	w.commit("ab")
	w.b.Next = 0
	w.check(w.save())
	expect("finished", `{"format":2`)
}
