// Package role holds what a node is, a primary or a replica, and how far it has come in that role.
//
// The whole of it is one value, State. Package repl derives INFO, ROLE, the engine's gates and a
// standalone node's view from that value, and does the work of each change. In a cluster, the
// protocol decides the role, and the bus passes its decisions on.
//
// Three steps cannot be undone: a full sync drops the data, a replica is promoted, and a shutdown
// saves for the last time. Each begins with a transition here, which fails while one of the others
// is under way. Make that transition after the last wait, right before the step.
//
// Read state.go, then node.go. The package opens nothing and starts no goroutine.
package role

import (
	"fmt"
	"slices"
)

// State is a node's role and phase. The zero value is a primary that serves.
type State struct {
	Phase    Phase
	Primary  Address // zero on a primary, and on a cluster replica that does not know it yet
	Link     Link    // the one that may change the phase and the data
	Failover Failover
	// Stopping is set while a shutdown is under way. The node takes nothing from its primary meanwhile.
	Stopping bool
}

// Address is where a primary listens.
type Address struct {
	Host string
	Port int
}

// Link numbers the orders to follow a primary. One order lasts through any number of connections.
type Link uint64

// Phase is a step in the life of a primary or a replica.
type Phase uint8

// The phases. The first two are a primary's.
const (
	Leading         Phase = iota
	StartingPrimary       // loads its files
	StartingReplica       // likewise
	Disconnected
	Connecting
	Handshake // until the primary continues the stream or begins a snapshot
	Receiving // a snapshot arrives, and the old data is whole
	Loading   // the old data is dropped
	Loaded    // the load has ended, well or not
	Streaming
	Promoting // takes nothing from its primary any more, and no writes from clients yet
)

// phases is the table of transitions.
var phases = [...]struct {
	name string
	link string // as ROLE shows it
	next []Phase
}{
	Leading:         {"leading", "", []Phase{Disconnected}},
	StartingPrimary: {"starting as a primary", "", []Phase{Leading}},
	StartingReplica: {"starting as a replica", "connect", []Phase{Disconnected}},
	Disconnected:    {"disconnected", "connect", []Phase{Connecting, Promoting}},
	Connecting:      {"connecting", "connecting", []Phase{Handshake, Disconnected, Promoting}},
	Handshake:       {"handshake", "handshake", []Phase{Streaming, Receiving, Disconnected, Promoting}},
	Receiving:       {"receiving", "sync", []Phase{Loading, Disconnected, Promoting}},
	Loading:         {"loading", "sync", []Phase{Loaded}},
	Loaded:          {"loaded", "sync", []Phase{Streaming, Disconnected, Promoting}},
	Streaming:       {"streaming", "connected", []Phase{Disconnected, Promoting}},
	Promoting:       {"promoting", "connect", []Phase{Leading}},
}

func (p Phase) String() string { return phases[p].name }

// LinkText returns the state of a replica's link as ROLE shows it.
func (p Phase) LinkText() string { return phases[p].link }

// InFullSync reports whether a full sync has begun and not ended.
func (p Phase) InFullSync() bool { return p == Receiving || p == Loading || p == Loaded }

// Loads reports whether the node has only a part of a data set.
func (p Phase) Loads() bool { return p == StartingPrimary || p == StartingReplica || p == Loading }

// Failover is the progress of the command FAILOVER. Writes are paused until it ends.
type Failover uint8

// The steps of FAILOVER.
const (
	NoFailover     Failover = iota
	AwaitingTarget          // the primary waits until a replica has everything
	Offered                 // it follows that replica, which has yet to accept the role
)

// String returns the value of master_failover_state in INFO.
func (f Failover) String() string {
	return [...]string{"no-failover", "waiting-for-sync", "failover-in-progress"}[f]
}

// Replica reports whether the node is a replica.
func (s State) Replica() bool { return s.Phase != Leading && s.Phase != StartingPrimary }

// LinkDown reports whether the node is a replica that does not get its primary's stream.
func (s State) LinkDown() bool { return s.Replica() && s.Phase != Streaming }

// mustPrecede panics unless next may follow s.
func (s State) mustPrecede(next State) {
	fault := ""
	switch moves := next.Phase != s.Phase; {
	case moves && !slices.Contains(phases[s.Phase].next, next.Phase):
		fault = "no such transition"
	case moves && next.Phase == Loading && next.Stopping:
		fault = "data is dropped during a shutdown"
	case !next.Replica() && next.Primary != Address{}:
		fault = "a primary follows another node"
	case next.Failover == AwaitingTarget && next.Phase != Leading:
		fault = "only a primary can wait for a successor"
	case next.Failover == Offered && !slices.Contains([]Phase{Disconnected, Connecting, Handshake, Promoting}, next.Phase):
		fault = "the offer of the role has had no outcome"
	default:
		return
	}
	panic(fmt.Sprintf("role: from %+v to %+v: %s", s, next, fault))
}
