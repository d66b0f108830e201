package follow

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clientcmd"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/durable/changelog"
	"github.com/skeindb/skein/internal/durable/repl/hold"
	"github.com/skeindb/skein/internal/durable/repl/local"
	"github.com/skeindb/skein/internal/durable/role"
	"github.com/skeindb/skein/internal/durable/snapshot"
	"github.com/skeindb/skein/internal/types"
)

// node is a replica that has only this half of replication. Its Follower never starts: tests play its goroutine.
type node struct {
	e       *engine.Engine
	replica *Replica
	logs    strings.Builder
}

func newNode(t testing.TB, change func(*local.Settings)) *node {
	heap, err := mem.New(mem.Options{Reserve: 160 << 20})
	if err != nil {
		t.Fatal(err)
	}
	n := &node{e: engine.New(engine.Options{Store: store.New(heap, types.Table(), 16), Env: &command.Env{}})}
	t.Cleanup(func() {
		n.e.Store.Close()
		heap.Close()
	})
	n.e.SetTable(command.NewTable(engine.Specs(), clientcmd.Specs(), types.Specs()))
	view := *n.e.View()
	view.Replica = true
	n.e.SetView(&view)

	settings := local.DefaultSettings()
	if change != nil {
		change(&settings)
	}
	log, changes := slog.New(slog.NewTextHandler(&n.logs, nil)), changelog.New(n.e, false)
	here := &local.Node{Engine: n.e, Data: snapshot.New(t.Context(), n.e, changes, log), Role: role.New(func(_, _ role.State) {}),
		Log: log, Ctx: t.Context(), Settings: func() local.Settings { return settings }}
	n.replica = New(here, hold.New(here), Options{})
	n.replica.Replace(role.Address{Host: "127.0.0.1", Port: 1}, Order{})
	changes.Follow(settings.BacklogSize)
	changes.UpdateEngine()
	return n
}
