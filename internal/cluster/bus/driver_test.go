package bus

import (
	"bytes"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/testkit/testport"
)

// Goal: log lines about a node have the name that cluster-announce-human-nodename gave it.
func TestEventsNameNodes(t *testing.T) {
	var log bytes.Buffer
	b := &Bus{opt: Options{Log: slog.New(slog.NewTextHandler(&log, nil))}}
	named, plain := model.NodeID{1}, model.NodeID{2}
	event := model.Event{Level: model.LevelInfo, What: "node failed", Node: named, Other: plain, Slot: -1}
	b.logEvent(event) // before there is a view
	b.view.Store(&model.View{Nodes: []*model.NodeView{{ID: named, Names: model.Names{Nodename: "rack-7"}}, {ID: plain}}})
	b.logEvent(event)
	lines := strings.Split(log.String(), "\n")
	if strings.Contains(lines[0], "-name=") || !strings.Contains(lines[1], " node-name=rack-7 ") || strings.Contains(lines[1], "other-name") {
		t.Errorf("got\n%s", log.String())
	}
}

// Goal: a client that has been let in finds the bus running, so CLUSTER MEET after the first PONG gets no LOADING.
// Method: Start ends the recovery just before it opens the data.
func TestBusRunsBeforeTheDataOpens(t *testing.T) {
	n := &node{t: t, dir: t.TempDir(), port: testport.Free(t), repl: &fakeRepl{}}
	var first sync.Once
	var running bool
	n.repl.recovered = func() { first.Do(func() { running = n.Running() }) }
	n.open()
	defer n.Close()
	first.Do(func() { t.Error("Start has not ended the recovery of a new node") })
	if !running {
		t.Error("the data opens before the bus takes commands")
	}
}
