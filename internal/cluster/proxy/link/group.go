package link

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/proxy/lease"
)

// group is the calls that one client sends to one node at a time.
type group struct {
	link  *Link
	calls []*Call
	flags string // see CLUSTER FORWARD GROUP
	done  *sync.WaitGroup
	last  *atomic.Pointer[Link] // gets link when the group is done; may be nil
	then  func()                // runs on a new goroutine after done; usually nil

	since lease.Reading // of this node, from which the time limits of its calls count
	limit time.Duration // see link.writeLimit
	end   int64         // link.flushed after the write that had it
}

// finish returns the group to its client.
func (g *group) finish() {
	p, then := g.link.p, g.then
	if g.last != nil {
		g.last.Store(g.link)
	}
	g.done.Done()
	if then != nil {
		p.Go(then)
	}
}

// Do sends calls as one group, and waits for their outcome.
func (l *Link) Do(flags string, calls ...*Call) { l.Start(flags, calls...).Wait() }

// Start is Do without the wait.
func (l *Link) Start(flags string, calls ...*Call) (done *sync.WaitGroup) {
	g := &group{link: l, calls: calls, flags: flags, done: new(sync.WaitGroup), since: l.p.Now()}
	l.send(g)
	return g.done
}

// Launch sends a call whose time limit counts from since, and then calls next. No goroutine waits in between.
func (l *Link) Launch(one *Call, since lease.Reading, next func()) {
	l.send(&group{link: l, calls: []*Call{one}, done: new(sync.WaitGroup), since: since, then: next})
}

// Attempt is the groups that one client sends at a time: at most one for each node. It can be used again after End.
type Attempt struct {
	// Here waits for the group that goes to the client's own node, and Elsewhere for the others.
	Here, Elsewhere sync.WaitGroup

	// Last is the link whose group was done last. End keeps it.
	Last atomic.Pointer[Link]

	groups []group
}

// Len returns the number of groups.
func (a *Attempt) Len() int { return len(a.groups) }

// Join adds a call to the group for a node, and reports whether there is one.
func (a *Attempt) Join(node *model.NodeID, one *Call) bool {
	for i := range a.groups {
		if g := &a.groups[i]; g.link.key.Node == *node {
			g.calls = append(g.calls, one)
			return true
		}
	}
	return false
}

// Open begins a group with a call. here says that the link leads to the client's own node.
func (a *Attempt) Open(l *Link, one *Call, here bool) {
	a.groups = slices.Grow(a.groups, 1)[:len(a.groups)+1]
	g := &a.groups[len(a.groups)-1]
	*g = group{link: l, calls: append(g.calls[:0], one), done: &a.Elsewhere, last: &a.Last}
	if here {
		g.done = &a.Here
	}
}

// Send sends the groups, whose time limits count from since.
func (a *Attempt) Send(since lease.Reading) {
	for i := range a.groups {
		g := &a.groups[i]
		g.since = since
		g.link.send(g)
	}
}

// End follows the wait for the outcome. It visits the link and the first call of each group.
func (a *Attempt) End(visit func(*Link, *Call)) {
	for i := range a.groups {
		g := &a.groups[i]
		visit(g.link, g.calls[0])
		clear(g.calls)
	}
	a.groups = a.groups[:0]
}
