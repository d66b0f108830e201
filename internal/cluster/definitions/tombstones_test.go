package definitions

import (
	"fmt"
	"sync"
	"testing"
	"time"
)

// manyDeletions gives some nodes enough tombstones to retire all earlier ones.
func manyDeletions(kind string, nodes ...*node) {
	time.Sleep(round)
	many := Table{}
	for i := range maxGone {
		many.Put(kind, fmt.Sprint("short-lived-", i), Entry{Count: nodes[0].nowMs(), Node: "n+", Gone: true})
	}
	for _, n := range nodes {
		n.Merge(many)
	}
	time.Sleep(5 * round)
}

func TestTombstoneStaysUntilEveryMemberHasIt(t *testing.T) {
	for kind, name := range map[string]string{"user": "alice", "function": "f"} {
		inWorld(t, 2, false, func(w *world, a, absent *node) {
			a.set(ProxyPort, name, "on")
			absent.stop()
			w.do(func() { absent.away = true })
			a.set(ProxyPort, name, "")
			manyDeletions(kind, a)
			a.restart()
			time.Sleep(5 * round)

			absent.restart()
			w.endWith("[] []")
			if a.Has(kind, name) || absent.Has(kind, name) || a.size(a.Kind(kind)) != maxGone {
				w.t.Errorf("the tombstone of a %s is kept, although all members have seen it", kind)
			}
		})
	}
}

// After a restart, a node does not know whether a member that is down has a catalog.
func TestTombstoneStaysForAMemberThatHasNotAnswered(t *testing.T) {
	inWorld(t, 2, false, func(w *world, a, absent *node) {
		a.set(ProxyPort, "alice", "on")
		absent.stop()
		w.do(func() { absent.away, absent.unheard = true, true })
		a.restart()
		a.set(ProxyPort, "alice", "")
		manyDeletions("user", a)

		w.do(func() { absent.unheard = false })
		absent.restart()
		w.endWith("[] []")
	})
}

func TestTombstoneStaysWhileAnotherNodesFilesHaveTheName(t *testing.T) {
	inWorld(t, 2, false, func(w *world, a, b *node) {
		w.do(func() { b.config["alice"] = "on" })
		b.restart()
		a.set(ProxyPort, "alice", "")
		manyDeletions("user", a, b)

		w.do(func() { clear(b.files) })
		b.restart()
		w.endWith("[] []")
	})
}

func TestTombstoneStaysWhileAMemberCannotSaveIt(t *testing.T) {
	inWorld(t, 2, false, func(w *world, a, b *node) {
		a.set(ProxyPort, "f", "on")
		w.do(func() { b.noDisk = true })
		a.set(ProxyPort, "f", "")
		manyDeletions("function", a, b)

		b.stop()
		time.Sleep(round)
		w.do(func() { b.noDisk = false })
		b.restart()
		w.endWith("[] []")
	})
}

func TestConcurrentChangesSendOnlyTheirEntries(t *testing.T) {
	inWorld(t, 2, true, func(w *world, a, b *node) {
		manyDeletions("user", a, b)
		sentBy := func(change func()) (bytes int) {
			w.do(func() { a.sentBytes, b.sentBytes = 0, 0 })
			change()
			w.do(func() { bytes = a.sentBytes + b.sentBytes })
			return bytes
		}

		const changes = 10
		w.do(func() { a.delay, b.delay = time.Millisecond, time.Millisecond })
		time.Sleep(round / 2)
		for _, origin := range []Origin{ProxyPort, OrdinaryPort} {
			bytes := sentBy(func() {
				var wg sync.WaitGroup
				for i := range changes {
					n, name := w.nodes[i%2], fmt.Sprint("user", origin, i)
					n.Changed("user", name, Entry{Text: "on"}, origin)
					if news := n.newsOf([]key{{"user", name}}); origin == ProxyPort {
						wg.Go(func() { n.Confirm(w.t.Context(), news) })
					}
				}
				wg.Wait()
				time.Sleep(round / 10)
			})
			if bytes > changes*600 || a.Table().String() != b.Table().String() {
				w.t.Errorf("%d changes at port %d send %d bytes, or do not arrive", changes, origin, bytes)
			}
		}

		w.do(func() { b.away = true })
		a.set(ProxyPort, "missed", "on")
		if bytes := sentBy(b.restart); bytes > 20_000 || !b.Has("user", "missed") {
			w.t.Errorf("one missed change costs %d bytes, or does not arrive", bytes)
		}
	})
}

func TestTombstoneStaysWhileADumpHasTheName(t *testing.T) {
	inWorld(t, 2, false, func(w *world, a, b *node) {
		a.set(ProxyPort, "f", "on")
		b.DumpCut()()
		a.set(ProxyPort, "f", "")
		manyDeletions("function", a, b)

		w.do(func() { b.libs["f"] = "on" })
		w.endWith("[] []")
	})
}

func TestForgottenTombstoneSparesALaterLibrary(t *testing.T) {
	inWorld(t, 2, false, func(w *world, a, b *node) {
		a.set(ProxyPort, "f", "")
		manyDeletions("function", a, b)

		a.set(OrdinaryPort, "f", "on")
		a.restart() // its file still has the tombstone
		w.endWith("[] [f:on]", "[] []")
	})
}

func TestForgottenTombstoneSparesALaterUser(t *testing.T) {
	inWorld(t, 2, false, func(w *world, a, b *node) {
		a.set(ProxyPort, "alice", "")
		a.set(ProxyPort, "bob", "")
		tombstones := a.Table()
		manyDeletions("user", a, b)
		a.update(func() { a.needsSnapshot = true })

		w.do(func() { a.config["alice"] = "on" })
		a.restart()
		a.set(OrdinaryPort, "bob", "on")
		a.Merge(tombstones)
		a.has("[alice:on bob:on] []")

		b.set(ProxyPort, "alice", "")
		a.has("[bob:on] []")
	})
}

func TestExportDoesNotFetchTombstones(t *testing.T) {
	inWorld(t, 2, false, func(w *world, a, b *node) {
		manyDeletions("user", a, b)
		time.Sleep(round / 2)
		b.entries.put(key{"user", "still-spreading"}, Entry{Count: b.nowMs(), Node: "n+", Text: "on"})

		w.do(func() { a.sentBytes, b.sentBytes = 0, 0 })
		a.Export(w.t.Context())
		w.do(func() {
			if bytes := a.sentBytes + b.sentBytes; bytes > 10_000 {
				w.t.Errorf("an export exchanges %d bytes", bytes)
			}
		})
	})
}

func TestExportHasADeletedUserThatMostNodesDefineAgain(t *testing.T) {
	inWorld(t, 3, false, func(w *world, a, b *node) {
		a.set(ProxyPort, "alice", "off")
		a.set(ProxyPort, "alice", "")
		for i, want := range []string{"", "on"} {
			time.Sleep(round)
			w.nodes[1+i].set(OrdinaryPort, "alice", "on")
			time.Sleep(round)
			for _, n := range []*node{a, b} {
				if got := n.Export(w.t.Context())["user"]["alice"].Text; got != want {
					w.t.Errorf("with %d of 3 nodes, the export has %q, want %q", i+1, got, want)
				}
			}
		}
	})
}

func TestLargeSurveyFetchesOnlyWhatHasVotes(t *testing.T) {
	inWorld(t, 3, false, func(w *world, a, b *node) {
		a.set(ProxyPort, "alice", "off")
		manyDeletions("user", w.nodes...)
		b.set(OrdinaryPort, "alice", "on")
		time.Sleep(round / 2)
		for _, n := range w.nodes[1:] {
			n.entries.put(key{"user", "still-spreading"}, Entry{Count: n.nowMs(), Node: "n+", Text: "on"})
		}

		w.do(func() { a.sentBytes = 0 })
		votes := a.survey(w.t.Context(), a.Table(), nil, Message{})
		w.do(func() {
			if len(votes) != 1 || len(votes[key{"user", "alice"}]) != 3 || a.sentBytes > 20_000 {
				w.t.Errorf("%d bytes bring the votes %v, want one of each node on alice", a.sentBytes, votes)
			}
		})
	})
}
