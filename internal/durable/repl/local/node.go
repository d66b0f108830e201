// Package local describes the node on which replication runs, as packages feed and follow both see it.
//
// It holds nothing that belongs to one role. Package repl fills a Node in before either half exists, and
// nobody changes its fields afterwards, so any goroutine may read them. The package has no lock, and
// starts no goroutine.
package local

import (
	"context"
	"io"
	"log/slog"
	"time"

	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/durable/role"
	"github.com/skeindb/skein/internal/durable/snapshot"
)

// Node is what both halves of replication work with.
type Node struct {
	Engine *engine.Engine
	Data   *snapshot.Dataset
	Role   *role.Node
	Log    *slog.Logger
	Ctx    context.Context // ends when replication is closed

	Settings func() Settings
	Cluster  Cluster               // nil on a standalone node
	NewSpool func() (Spool, error) // nil if there is no temporary storage
	Stops    Stops
}

// TickEvery is the resolution of time limits and periods.
const TickEvery = 100 * time.Millisecond

// Cluster is all that replication asks of the cluster. The cluster's state in a snapshot travels
// in snapshot.Sections.
type Cluster interface {
	// NodeID returns this node's ID.
	NodeID() string
	// PrimaryID returns the ID of the node that this one is to follow, "" if there is none.
	PrimaryID() string
	// Message delivers the argument of a PING in the primary's stream. Skein primaries announce
	// slot migrations that way.
	Message(arg []byte)
}

// Spool holds a snapshot or a part of the stream. Reads never overlap with a write;
// several goroutines read at once. Close deletes it.
type Spool interface {
	io.Writer
	io.ReaderAt
	io.Closer
}

// IsReplica reports whether the node is a replica. It takes no lock.
func (n *Node) IsReplica() bool { return n.Role.State().Replica() }

// ID returns the node's ID in its cluster, "" on a standalone node.
func (n *Node) ID() string {
	if n.Cluster == nil {
		return ""
	}
	return n.Cluster.NodeID()
}

// Confirmable returns how much of the stream up to end the node may confirm by its own settings.
func (n *Node) Confirmable(end int64) int64 {
	if !n.Settings().AwaitDisks {
		return end
	}
	durable, _ := n.Data.Changes.Durable()
	return min(end, durable)
}
