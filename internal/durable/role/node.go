package role

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
)

// The reasons why a transition is refused.
var (
	ErrPrimary  = errors.New("role: the node is a primary")
	ErrLoading  = errors.New("role: the node is loading its data")
	ErrStopping = errors.New("role: the node is shutting down")
	ErrReplaced = errors.New("role: the node no longer follows this primary")
)

// Node holds the State of one node. Any goroutine may call its methods, also under slot locks.
type Node struct {
	publish func(old, next State)

	mu      sync.Mutex // held during a transition and its call of publish
	current atomic.Pointer[version]
}

type version struct {
	State
	outdated chan struct{} // closed by the next transition
}

// New returns the Node of a primary. Each transition calls publish, one
// at a time. publish must take no slot locks, and make no transition.
func New(publish func(old, next State)) *Node {
	n := &Node{publish: publish}
	n.current.Store(&version{outdated: make(chan struct{})})
	return n
}

// State returns the present state. It takes no lock.
func (n *Node) State() State { return n.current.Load().State }

// Await waits until ok accepts the state. It returns false if giveUp is closed first.
func (n *Node) Await(giveUp <-chan struct{}, ok func(State) bool) bool {
	for {
		v := n.current.Load()
		if ok(v.State) {
			return true
		}
		select {
		case <-v.outdated:
		case <-giveUp:
			return false
		}
	}
}

// Republish calls publish without a transition, for what depends on settings too.
func (n *Node) Republish() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.publish(n.State(), n.State())
}

// Start sets the role with which the node loads its files. It comes before any other transition.
func (n *Node) Start(replica bool, primary Address) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if s := n.State(); s != (State{}) {
		panic(fmt.Sprintf("role: start in %+v", s))
	}
	if replica {
		n.set(State{Phase: StartingReplica, Primary: primary})
	} else {
		n.set(State{Phase: StartingPrimary})
	}
}

// Open records that the files are loaded.
func (n *Node) Open() {
	n.change(func(s *State) {
		if s.Replica() {
			s.Phase = Disconnected
		} else {
			s.Phase = Leading
		}
	})
}

// Follow makes the node a replica of primary, and returns the new Link. In a FAILOVER, that node is
// offered the role. The caller has made sure that no load is under way.
func (n *Node) Follow(primary Address) Link {
	return n.change(func(s *State) {
		s.Phase, s.Primary = Disconnected, primary
		s.Link++
		if s.Failover == AwaitingTarget {
			s.Failover = Offered
		}
	}).Link
}

// Advance records the progress of a link. With Loading, it decides whether the data may be dropped.
func (n *Node) Advance(link Link, to Phase) error {
	return n.try(func(s *State) error {
		switch {
		case s.Link != link:
			return ErrReplaced
		case to == Loading && s.Stopping:
			return ErrStopping
		}
		s.Phase = to
		return nil
	})
}

// Cause says why a replica is promoted.
type Cause uint8

const (
	// Requested is a promotion that the node may refuse.
	Requested Cause = iota
	// Settled is one that leaves no other primary: the node has won an election, or takes back the
	// role that it has offered. A shutdown goes on as that of a primary.
	Settled
)

// BeginPromotion decides whether the node may become a primary. If so, its link can change nothing
// from now on, and the caller must call EndPromotion.
func (n *Node) BeginPromotion(cause Cause) error {
	return n.try(func(s *State) error {
		switch {
		case !s.Replica() || s.Phase == Promoting:
			return ErrPrimary
		case s.Phase.Loads():
			return ErrLoading
		case s.Stopping && cause == Requested:
			return ErrStopping
		}
		s.Phase = Promoting
		s.Link++
		return nil
	})
}

// EndPromotion makes the node a primary.
func (n *Node) EndPromotion() {
	n.change(func(s *State) { s.Phase, s.Primary, s.Failover = Leading, Address{}, NoFailover })
}

// BeginFailover records that a primary has accepted FAILOVER.
func (n *Node) BeginFailover() { n.change(func(s *State) { s.Failover = AwaitingTarget }) }

// EndFailover ends a FAILOVER and leaves the role as it is.
func (n *Node) EndFailover() { n.change(func(s *State) { s.Failover = NoFailover }) }

// SetStopping records that a shutdown has begun, or that it was given up. It returns the new state.
func (n *Node) SetStopping(is bool) State { return n.change(func(s *State) { s.Stopping = is }) }

// change makes a transition that cannot be refused, and returns the new state.
func (n *Node) change(edit func(*State)) (next State) {
	n.try(func(s *State) error {
		edit(s)
		next = *s
		return nil
	})
	return next
}

// try makes a transition, unless edit returns an error.
func (n *Node) try(edit func(*State) error) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	next := n.State()
	if err := edit(&next); err != nil {
		return err
	}
	n.State().mustPrecede(next)
	n.set(next)
	return nil
}

// set publishes and stores a state. The caller holds mu.
func (n *Node) set(next State) {
	old := n.current.Load()
	n.current.Store(&version{next, make(chan struct{})})
	n.publish(old.State, next)
	close(old.outdated)
}
