// Package fanout runs a command that finds keys by their content, such as TS.MGET, on all shards of a cluster
// (command.Shards). The answer covers every slot exactly once, or the command fails.
//
// The node with the client asks each primary for the slots that it owns in that node's view, over internal
// connections. A primary answers only for the slots that it serves at that moment, and the others are asked
// for again once the view has changed. While a slot moves key by key, its owner also names the other node that
// may have keys of it. That node is asked next, and then the owner again. Whichever way a key moves, it reaches
// its new node before it leaves the old one, so one of the three answers has it.
//
// Read fanout.go (the asking node), serve.go (the asked node and the message), primaries.go.
package fanout

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/bus"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/nodelogin"
	"github.com/skeindb/skein/internal/cluster/peers"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/route"
)

// Options are what Shards needs.
type Options struct {
	Config  *config.Config
	Engine  *engine.Engine
	Bus     *bus.Bus
	Peers   *peers.Peers
	Context context.Context // ends when the server stops
}

// Shards implements command.Shards. It is safe for concurrent use.
type Shards struct {
	o      Options
	silent atomic.Pointer[model.NodeID] // the last node that has not answered, until it does
}

// New returns the Shards of a node.
func New(o Options) *Shards { return &Shards{o: o} }

const (
	// settleTime is how long a search waits for the nodes to agree on who serves a slot.
	settleTime = 2 * time.Second
	retryAfter = 10 * time.Millisecond

	// The text is that of Redis.
	errNested = "ERR Can not run multi sharded command inside a multi exec, lua, or when blocking is not allowed"
)

var errStopping = errors.New("this node is shutting down")

// Search implements command.Shards.
func (s *Shards) Search(c *command.Ctx, argv [][]byte, timeoutMs int) ([]command.Found, string) {
	q := question{db: c.Client.DBIndex(), spec: c.Spec, argv: argv, request: s.request(c, timeoutMs)}
	left := new(model.SlotSet)
	if pin := c.DB.Pin(); pin >= 0 {
		left.Add(pin)
	} else {
		for i := range left {
			left[i] = 0xff
		}
	}
	if c.Global { // a transaction or a script, which cannot wait for other nodes
		q.slots, q.readOnly = left, true
		a, errText := s.answer(c, &q)
		if errText == "" && (*a.served != *left || len(a.shared) > 0) {
			errText = errNested
		}
		return a.found, errText
	}
	var all []command.Found
	var advanced time.Time // the end of the first round, or of the last one that has covered a slot
	for began := time.Now(); ; time.Sleep(retryAfter) {
		missing := left.Len()
		found, errText := s.round(c, q, left)
		if !left.Empty() && s.o.Context.Err() != nil { // no shard is to blame, and another node can answer
			engine.SessionOf(c).Client.Kill()
			return nil, "ERR " + errStopping.Error()
		}
		if resp.ReplyError(errText).Code() == "NOAUTH" && time.Since(began) < peers.AccessPatience {
			continue
		}
		if all = append(all, found...); errText != "" || left.Empty() {
			return all, errText
		}
		if advanced.IsZero() || left.Len() < missing {
			advanced = time.Now()
		}
		if time.Since(advanced) > settleTime {
			return nil, fmt.Sprintf("CLUSTERDOWN The command needs all shards, but the owner of slot %d does not serve it", left.Next(0))
		}
	}
}

// request returns how the shards are asked. One that is up gets at least the time that the user has allowed.
func (s *Shards) request(c *command.Ctx, timeoutMs int) peers.Request {
	session := engine.SessionOf(c)
	workTime := time.Duration(min(timeoutMs, math.MaxInt32)) * time.Millisecond
	proxyTimeout := time.Duration(s.o.Config.ProxyTimeout.Get()) * time.Millisecond
	const margin = time.Second // so that a forwarding node gives up first, and does not ask again
	return peers.Request{
		Lane:    peers.Searches,
		Caller:  peers.CallerOf(c),
		BusyFor: workTime + max(s.o.Peers.BusyTime(), proxyTimeout) + margin,
		Waiting: func(silent time.Duration) {
			if silent <= workTime {
				session.Client.ReportProgress()
			}
		},
	}
}

// viewOf returns the state of the cluster that the engine's view was made from.
func viewOf(v *route.View) *model.View { return v.Router.(bus.Router).View() }

// Moving implements command.Shards.
func (s *Shards) Moving(c *command.Ctx, slot uint16) bool {
	v := viewOf(engine.SessionOf(c).View())
	return v.MigratingTo(int(slot)) != nil || v.ImportingFrom(int(slot)) != nil || v.DividedWith(int(slot)) != nil
}

// round asks for the slots in left, and removes those from it that it has a whole answer for.
func (s *Shards) round(c *command.Ctx, q question, left *model.SlotSet) ([]command.Found, string) {
	v := viewOf(engine.SessionOf(c).View())
	owners, assigned := plan{}, 0
	for _, n := range v.Nodes {
		if n.Slots.Overlaps(left) {
			owners[n] = left.Without(left.Without(n.Slots))
			assigned += owners[n].Len()
		}
	}
	if assigned < left.Len() {
		return nil, "CLUSTERDOWN The command needs all shards, but a hash slot is not served"
	}
	first, errText := s.askAll(c, v, q, owners)
	done, found := first.served, first.found
	if errText == "" && len(first.shared) > 0 {
		found, errText = s.followMoves(c, v, q, &first)
	}
	if errText == "" {
		*left = *left.Without(done)
	}
	return found, errText
}

// followMoves completes the first answer with the keys of its shared slots that are on other nodes. It removes the
// slots from first.served whose state has changed meanwhile, and returns the keys of the others.
func (s *Shards) followMoves(c *command.Ctx, v *model.View, q question, first *answer) ([]command.Found, string) {
	others, owners := plan{}, plan{}
	for slot, id := range first.shared {
		if other := v.Node(id); other != nil {
			others.add(other, slot)
			owners.add(v.Owner(slot), slot)
		}
	}
	q.asking = true
	second, errText := s.askAll(c, v, q, others)
	if errText != "" {
		return nil, errText
	}
	q.asking, q.again = false, true
	third, errText := s.askAll(c, v, q, owners)
	for slot, id := range first.shared {
		onward, passedOn := second.shared[slot]
		if !second.served.Has(slot) || passedOn && onward != v.Owner(slot).ID || third.shared[slot] != id {
			first.served.Remove(slot)
		}
	}
	var found []command.Found
	seen := map[string]bool{}
	for _, a := range []*answer{&third, &second, first} { // the latest copy of each key
		for _, f := range a.found {
			slot := int(c.DB.SlotOf(f.Key))
			if _, shared := first.shared[slot]; shared && !f.Summary {
				if seen[string(f.Key)] || !first.served.Has(slot) {
					continue
				}
				seen[string(f.Key)] = true
			}
			found = append(found, f)
		}
	}
	return found, errText
}

// plan says which slots each node is asked for.
type plan map[*model.NodeView]*model.SlotSet

func (p plan) add(n *model.NodeView, slot int) {
	if p[n] == nil {
		p[n] = new(model.SlotSet)
	}
	p[n].Add(slot)
}

// askAll asks the nodes at the same time, and returns the union of their answers.
func (s *Shards) askAll(c *command.Ctx, v *model.View, q question, p plan) (all answer, errText string) {
	if len(p) == 1 && p[v.Myself()] != nil {
		return s.askEach(c, v, q, p)
	}
	engine.SessionOf(c).Wait(engine.AsWork, func() { all, errText = s.askEach(c, v, q, p) })
	return all, errText
}

// askEach does the work of askAll. A node that was silent is asked first, so that searches which are repeated
// during an outage cost the other shards nothing.
func (s *Shards) askEach(c *command.Ctx, v *model.View, q question, p plan) (all answer, errText string) {
	type result struct {
		answer
		errText string
	}
	all = answer{served: new(model.SlotSet), shared: map[int]model.NodeID{}}
	nodes, silent := slices.Collect(maps.Keys(p)), s.silent.Load()
	if i := slices.IndexFunc(nodes, func(n *model.NodeView) bool { return silent != nil && n.ID == *silent }); i >= 0 {
		q.slots = p[nodes[i]]
		all, errText = s.ask(nodes[i], &q)
		if errText != "" {
			return all, errText
		}
		s.silent.CompareAndSwap(silent, nil)
		nodes = slices.Delete(nodes, i, i+1)
	}
	if i := slices.Index(nodes, v.Myself()); i > 0 { // c belongs to this goroutine
		nodes[0], nodes[i] = nodes[i], nodes[0]
	}
	for _, r := range peers.Each(nodes, func(n *model.NodeView) (r result) {
		q := q
		if q.slots = p[n]; n == v.Myself() {
			r.answer, r.errText = s.answer(c, &q)
		} else {
			r.answer, r.errText = s.ask(n, &q)
		}
		return r
	}) {
		if r.errText != "" {
			return all, r.errText
		}
		all.add(&r.answer)
	}
	return all, ""
}

// ask asks another node.
func (s *Shards) ask(n *model.NodeView, q *question) (a answer, errText string) {
	err := errors.New("it has failed")
	if !n.Flags.Has(model.FlagFail) {
		var reply resp.Reply
		if reply, err = s.o.Peers.Do(s.o.Context, n.ID, q.request, q.args()...); err == nil {
			a, err = parseAnswer(&reply, q.slots, s.o.Engine.Store.DB(q.db).SlotOf)
		}
	}
	var refusal resp.ReplyError
	switch {
	case err == nil:
		return a, ""
	case errors.As(err, &refusal) && slices.Contains([]string{"TRYAGAIN", "NOPERM", "NOAUTH"}, refusal.Code()):
		return a, string(refusal)
	case errors.Is(err, nodelogin.ErrUnsupported):
		return a, fmt.Sprintf("ERR The command needs all shards, but %s runs Redis or Valkey", s.o.Peers.Name(n))
	case errors.As(err, &refusal) && refusal.Code() == "ERR":
		return a, fmt.Sprintf("ERR The command needs all shards, but %s has refused it: %v", s.o.Peers.Name(n), err)
	}
	s.silent.Store(new(n.ID))
	return a, fmt.Sprintf("CLUSTERDOWN The command needs all shards, but %s has not answered: %v", s.o.Peers.Name(n), err)
}
