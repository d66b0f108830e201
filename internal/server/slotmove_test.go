package server

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/cluster/migration/byslot"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/testkit/testlimit"
)

// startNode runs a node of a cluster until the test ends.
func startNode(t *testing.T, directives ...string) *Server {
	t.Helper()
	cfg := config.New()
	directives = append([]string{"dir", t.TempDir(), "cluster-enabled", "yes", "bind", "127.0.0.1", "port", freePort(t), "save", "",
		"cluster-require-full-coverage", "no"}, directives...)
	for i := 0; i < len(directives); i += 2 {
		if err := cfg.Assign(directives[i], directives[i+1]); err != nil {
			t.Fatal(err)
		}
	}
	s, err := New(cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	runUntilCleanup(t, s)
	return s
}

// runUntilCleanup returns when the server is ready.
func runUntilCleanup(t testing.TB, s *Server) {
	t.Helper()
	ready, ended := make(chan struct{}), make(chan error, 1)
	go func() { ended <- s.Run(context.Background(), func() { close(ready) }) }()
	t.Cleanup(func() {
		s.Stop()
		if err := <-ended; err != nil {
			t.Errorf("end: %v", err)
		}
	})
	select {
	case <-ready:
	case err := <-ended:
		t.Fatalf("start: %v", err)
	}
}

// Another client port is told to the cluster at once. The bus stays where it listens.
func TestNewPortOfAClusterNode(t *testing.T) {
	s := startNode(t)
	bus, next := s.busPort, freePort(t)
	if err := s.Config.Set([]string{"port", next}, true); err != nil {
		t.Fatal(err)
	}
	if got, want := s.cluster.NodesText(false, ""), fmt.Sprintf(" :%s@%d ", next, bus); !strings.Contains(got, want) {
		t.Errorf("CLUSTER NODES: %s, want %q", got, want)
	}
}

// The mover lets writers that wait at a hand-over go on when it sees another owner
// of the slots. It must not see one while commands still go by the view in which
// this node is the owner: what they wrote then would be acknowledged and lost. Here
// a command that holds the slot keeps the new view from coming into force.
func TestMoverGoesByTheViewInForce(t *testing.T) {
	s := startNode(t, "cluster-port", freePort(t))
	mover := slotCluster{s.unsharded, s.bus, s.peers}
	me := mover.MyID()
	const slot = 7
	var slots byslot.Slots
	slots.Add(slot)
	until := func(what string, ok func() bool) {
		t.Helper()
		for end := time.Now().Add(testlimit.Patience); !ok(); time.Sleep(time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("still not: %s", what)
			}
		}
	}
	if _, err := s.bus.Admin(model.AddSlots{Slots: []int{slot, slot + 1}}); err != nil {
		t.Fatal(err)
	}
	until("the owner", func() bool { return slices.Equal(mover.Owners(&slots), []string{me}) })

	s.store.Lock(slot) // by a command that runs
	given := make(chan error, 1)
	go func() {
		_, err := s.bus.Admin(model.DelSlots{Slots: []int{slot}})
		given <- err
	}()
	until("a view without owner", func() bool { return s.bus.View().Owner(slot) == nil })
	held := mover.Owners(&slots)
	s.store.Unlock(slot)
	if err := <-given; err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(held, []string{me}) {
		t.Errorf("while a command goes by the old view the owners are %q, want %q", held, me)
	}
	until("no owner", func() bool { return slices.Equal(mover.Owners(&slots), []string{""}) })
}
