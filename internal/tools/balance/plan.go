package balance

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/skeindb/skein/internal/tools/health"
)

// Plan says which slots to move, and what that achieves.
type Plan struct {
	Shares []Share  `json:"shares"`
	Moves  []Move   `json:"moves"`
	Notes  []string `json:"notes"` // caveats, such as why there are no moves
}

// Share is the weight of a primary's slots.
type Share struct {
	Addr   string  `json:"addr"`
	Before float64 `json:"before"`
	After  float64 `json:"after"`
}

// Move is a set of slots, in ascending order, that go from one primary to another.
type Move struct {
	From   string  `json:"from"` // node IDs
	To     string  `json:"to"`
	Slots  []int   `json:"slots"`
	Weight float64 `json:"weight"`
	// Streamed says that the move is known to be atomic, so that large collections arrive in pieces.
	Streamed bool `json:"-"`
}

const (
	tolerance  = 0.05 // weights are estimates, so a smaller gain is not worth a migration
	heavyShare = 0.02 // a slot with more than this part of an even share is placed by itself
	// leastYield weighs gain against cost: a shard that gives away some part of its slots must lose at least
	// this many times that part of its weight.
	leastYield = 0.25
)

// negligible are the totals below which nothing is moved.
var negligible = map[Metric]float64{Memory: 64 << 10, Load: 10}

// shard is a primary while a plan is made.
type shard struct {
	node         *health.Node
	owned        []int // before the plan
	heavy, light []int // the slots that it may still give away
	count        int   // slots
	weight       float64
	base         float64 // the part of weight that is not in light slots
}

type planner struct {
	weights *Weights
	shards  []*shard
	total   float64
	target  map[int]*shard // by slot
}

// NewPlan plans the moves that even out the weights of the running primaries. Heavy slots are spread
// first, and ranges of light slots then fill the gaps. Unsharded databases stay where they are, and
// each primary keeps a slot, without which it would become a replica.
func NewPlan(p *health.Picture, weights *Weights, by Metric) (plan Plan) {
	pl := planner{weights: weights, target: map[int]*shard{}}
	for _, s := range p.Shards {
		if n := p.Nodes[s.Primary]; n.Up {
			owned := slotsOf(s)
			weight := weights.sum(owned)
			pl.shards = append(pl.shards, &shard{node: n, owned: owned, count: len(owned), weight: weight})
			pl.total += weight
			plan.Shares = append(plan.Shares, Share{n.Addr, weight, weight})
		}
	}
	if pl.total <= negligible[by] {
		plan.Notes = []string{"The cluster has too little data or traffic for a plan."}
		return plan
	}
	if by == Load {
		plan.Notes = []string{"The load of each slot includes earlier traffic. If a burst has just ended, measure again in two minutes."}
	}
	mean := pl.total / float64(len(pl.shards))
	pinned := slices.Collect(maps.Values(p.Pins()))
	for _, s := range pl.shards {
		for _, slot := range s.owned {
			if weights[slot] > mean*(1+tolerance) {
				plan.Notes = append(plan.Notes, fmt.Sprintf("Slot %d alone has %.0f%% of the cluster's %s, and a slot cannot be split.", slot, 100*weights[slot]/pl.total, by))
			}
			switch {
			case slices.Contains(pinned, uint16(slot)):
			case weights[slot] > heavyShare*mean:
				s.heavy = append(s.heavy, slot)
			default:
				s.light = append(s.light, slot)
			}
		}
		s.base = s.weight - weights.sum(s.light)
	}
	least, most := pl.extremes()
	pl.spreadHeavy(mean)
	if low, high := pl.extremes(); high-low > tolerance*mean {
		pl.spreadLight()
	}
	if low, high := pl.extremes(); high > most*(1-tolerance) && (high > most || low < least+mean/2) {
		plan.Notes = append(plan.Notes, fmt.Sprintf("No move was found that makes the %s noticeably more even.", by))
		return plan
	}
	for i, from := range pl.shards {
		plan.Shares[i].After = max(from.weight, 0)
		leaving := map[*shard][]int{}
		for _, slot := range from.owned {
			leaving[pl.target[slot]] = append(leaving[pl.target[slot]], slot)
		}
		for _, to := range pl.shards {
			if slots := leaving[to]; slots != nil {
				plan.Moves = append(plan.Moves, Move{From: from.node.ID, To: to.node.ID, Slots: slots, Weight: weights.sum(slots)})
			}
		}
	}
	return plan
}

func (w *Weights) sum(slots []int) (sum float64) {
	for _, slot := range slots {
		sum += w[slot]
	}
	return sum
}

func byWeight(a, b *shard) int { return cmp.Compare(a.weight, b.weight) }
func byBase(a, b *shard) int   { return cmp.Or(cmp.Compare(a.base, b.base), byWeight(a, b)) }

func (pl *planner) extremes() (least, most float64) {
	return slices.MinFunc(pl.shards, byWeight).weight, slices.MaxFunc(pl.shards, byWeight).weight
}

func (pl *planner) move(slot int, from, to *shard) {
	pl.target[slot] = to
	from.count--
	from.weight -= pl.weights[slot]
	to.weight += pl.weights[slot]
}

// spreadHeavy relieves the shards whose heavy slots alone exceed an even share.
func (pl *planner) spreadHeavy(mean float64) {
	for _, from := range slices.Backward(slices.SortedStableFunc(slices.Values(pl.shards), byBase)) {
		for from.base > mean && from.count > 1 && len(from.heavy) > 0 {
			to := slices.MinFunc(pl.shards, byBase)
			gap := from.base - to.base
			ideal := min(from.base-mean, gap/2)
			slot := slices.MinFunc(from.heavy, func(a, b int) int { return cmp.Compare(math.Abs(pl.weights[a]-ideal), math.Abs(pl.weights[b]-ideal)) })
			if pl.weights[slot] > gap*(1-tolerance) {
				break
			}
			pl.move(slot, from, to)
			from.heavy = slices.DeleteFunc(from.heavy, func(s int) bool { return s == slot })
			from.base -= pl.weights[slot]
			to.base += pl.weights[slot]
		}
	}
}

// spreadLight brings all shards to one level, except those whose base is above it.
func (pl *planner) spreadLight() {
	rest, level := pl.total, 0.0
	for i, s := range slices.Backward(slices.SortedStableFunc(slices.Values(pl.shards), byBase)) {
		if level = rest / float64(i+1); s.base <= level {
			break
		}
		rest -= s.base
	}
	for _, from := range pl.shards {
		// Thousands of nearly empty slots are not worth moving. All such surpluses together are within the tolerance.
		if from.weight-max(level, from.base) < tolerance*level/float64(len(pl.shards)) {
			continue
		}
		if (from.weight-from.base)/from.weight < leastYield*pl.lightSpan(from) {
			continue
		}
		for _, to := range pl.shards {
			for i := len(from.light) - 1; i >= 0 && len(from.light)-i < from.count; i-- {
				weight := pl.weights[from.light[i]]
				if from.weight-weight/2 <= level || to.weight+weight/2 >= level {
					break
				}
				if weight > 0 { // the empty slots above it go along, which keeps the range whole
					for _, slot := range from.light[i:] {
						pl.move(slot, from, to)
					}
					from.light = from.light[:i]
				}
			}
		}
	}
}

// lightSpan returns the part of its slots that a shard would give away to lose all of its light weight.
func (pl *planner) lightSpan(s *shard) float64 {
	first := slices.IndexFunc(s.light, func(slot int) bool { return pl.weights[slot] > 0 })
	return float64(len(s.light)-first) / float64(s.count)
}
