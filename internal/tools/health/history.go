package health

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"math"
	"slices"
	"time"

	"github.com/skeindb/skein/internal/tools/terminal"
)

const (
	historySpan  = time.Hour
	historyBytes = 1_800_000 // beyond about 100 nodes, points are further apart to stay within this
	pointEvery   = 10 * time.Second
	firstPoints  = 5 // so many points share the first interval, so that a new cluster has charts soon
	keepMarks    = 300
)

// seriesNames are the values that a point has for the cluster and for each shard, in order. From "run" on, they split
// the mean latency into the run time and the waits for each waits.Cause.
var seriesNames = [...]string{"ops", "p50", "p99", "memory", "maxMemory", "hitRate", "evictions", "clients", "lag",
	"run", "wait-lock", "wait-aof", "wait-replica", "wait-throttle", "wait-memory", "wait-pause", "wait-node", "wait-disk"}

// nodeValues is the number of values that a point has for each node: those of a Point.
const nodeValues = 3

// History is the last hour of a cluster or a shard.
type History struct {
	At     []int64               `json:"at"`     // Unix seconds
	Series map[string][]*float32 `json:"series"` // by the names in seriesNames; nil where unknown
	Marks  []Mark                `json:"marks"`
}

// Mark is a failover or a slot migration, at the time when the watcher noticed it.
type Mark struct {
	At    int64  `json:"at"` // Unix seconds
	Until int64  `json:"until"`
	Kind  string `json:"kind"` // failover, migration
	Text  string `json:"text"`

	began, ended time.Time
	from, to     int // Shard.Number
	slots        int
}

// history keeps the points and marks of the last hour, oldest first.
type history struct {
	frames   []frame
	marks    []Mark
	marked   *Picture // the last that mark has compared
	markedAt time.Time
}

// frame is one point of all series. Frames share shards and nodes while those do not change.
type frame struct {
	at     time.Time
	shards []int     // Shard.Number; 0 is the whole cluster
	nodes  []uint64  // addrHash
	values []float32 // of the shards, then of the nodes; NaN where unknown
	bytes  int       // what the frame added to the heap
}

func addrHash(addr string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(addr))
	return h.Sum64()
}

// record adds a point, and returns the time until the next.
func (h *history) record(p *Picture, at map[string]*source, now time.Time) time.Duration {
	f := frame{at: now, shards: []int{0}}
	values := appendSeries(nil, p.Nodes, at)
	if h.marked != nil && h.marked != p { // mark has found the owners unsettled, so a shard may be missing
		values = appendSeries(nil, nil, at)
	}
	for _, s := range p.Shards {
		if s.Number != 0 {
			members := []*Node{p.Nodes[s.Primary]}
			for _, i := range s.Replicas {
				members = append(members, p.Nodes[i])
			}
			f.shards, values = append(f.shards, s.Number), appendSeries(values, members, at)
		}
	}
	for _, n := range p.Nodes {
		ops := float32(n.Ops)
		if !n.Up {
			ops = float32(math.NaN())
		}
		f.nodes, values = append(f.nodes, addrHash(n.Addr)), append(values, ops, float32(n.Memory), float32(n.Clients))
	}
	for _, s := range at {
		s.activity = activity{}
	}
	f.values = slices.Clone(values)
	f.bytes = 4 * cap(f.values)
	wait := max(pointEvery, historySpan/time.Duration(max(historyBytes/f.bytes-1, 1)))
	if last := len(h.frames) - 1; last >= 0 && slices.Equal(f.shards, h.frames[last].shards) && slices.Equal(f.nodes, h.frames[last].nodes) {
		f.shards, f.nodes = h.frames[last].shards, h.frames[last].nodes
	} else {
		f.bytes += 8 * (cap(f.shards) + cap(f.nodes))
	}
	h.frames = append(slices.DeleteFunc(h.frames, func(old frame) bool { return now.Sub(old.at) > historySpan }), f)
	h.marks = slices.DeleteFunc(h.marks, func(m Mark) bool { return now.Sub(m.ended) > historySpan })
	for i, bytes := len(h.frames)-1, 0; i >= 0; i-- {
		if bytes += h.frames[i].bytes; bytes > historyBytes {
			h.frames = slices.Delete(h.frames, 0, i+1)
			break
		}
	}
	if len(h.frames) <= firstPoints {
		return wait / firstPoints
	}
	return wait
}

// appendSeries appends the values of seriesNames for a group of nodes. Operations and memory are those
// of the primaries, because a replica also counts the writes that it copies. Memory is unknown unless all owners of slots
// tell theirs, because a smaller sum would look like lost data.
func appendSeries(values []float32, nodes []*Node, at map[string]*source) []float32 {
	unknown := math.NaN()
	var all, primaries activity
	memory, limit, clients, lag := unknown, unknown, unknown, unknown
	add := func(sum *float64, n int64) {
		if math.IsNaN(*sum) {
			*sum = 0
		}
		*sum += float64(n)
	}
	unlimited, partial := false, false
	hasOwners := slices.ContainsFunc(nodes, func(n *Node) bool { return len(n.slots) > 0 })
	for _, n := range nodes {
		partial = partial || len(n.slots) > 0 && !n.Up || n.Up && !n.Replica && (n.Loading || at[n.Addr].recovering)
		if !n.Up || n.Witness {
			continue
		}
		all.add(at[n.Addr].activity)
		add(&clients, n.Clients)
		if !n.Replica {
			primaries.add(at[n.Addr].activity)
			if hasOwners && len(n.slots) == 0 {
				continue // it may have been replaced, and still hold a copy of its shard
			}
			add(&memory, n.Memory)
			add(&limit, n.MaxMemory)
			unlimited = unlimited || n.MaxMemory == 0
		} else if math.IsNaN(lag) || float64(n.Lag) > lag {
			if slices.ContainsFunc(nodes, func(q *Node) bool { return q.Up && q.ID == n.Primary }) {
				lag = float64(n.Lag)
			}
		}
	}
	if partial {
		memory = unknown
	}
	if unlimited || partial {
		limit = unknown
	}
	if !primaries.known {
		primaries.calls, primaries.evictions = unknown, unknown
	}
	for _, v := range []float64{primaries.calls, primaries.quantile(0.5), primaries.quantile(0.99),
		memory, limit, all.hits / (all.hits + all.misses), primaries.evictions, clients, lag} {
		values = append(values, float32(v))
	}
	return primaries.appendMeans(values)
}

// mark notes the failovers and migrations since the last picture.
func (h *history) mark(p *Picture, now time.Time) {
	old := cmp.Or(h.marked, p)
	if (len(p.Free) > len(old.Free) || p.epoch < old.epoch) && now.Sub(h.markedAt) < 2*pointEvery {
		return // slots are between two owners, or only a node that has missed a failover answers
	}
	h.marked, h.markedAt = p, now
	for _, s := range p.Shards {
		for _, was := range old.Shards {
			if s.Number == 0 || was.Number == 0 {
				continue
			}
			from, to := old.Nodes[was.Primary].ID, p.Nodes[s.Primary].ID
			m := Mark{began: now, ended: now, from: was.Number, to: s.Number}
			if s.Number == was.Number {
				if from != to {
					m.Kind, m.Text = "failover", fmt.Sprintf("%s took over from %s", p.shortName(to), old.shortName(from))
					h.marks = append(h.marks, m)
				}
			} else if m.slots = overlap(was.Slots, s.Slots); m.slots > 0 {
				h.markMigration(m, old.shortName(from), p.shortName(to))
			}
		}
	}
	h.marks = slices.Delete(h.marks, 0, max(len(h.marks)-keepMarks, 0))
}

// markMigration adds a mark, or extends the one of a migration that is still going on.
func (h *history) markMigration(m Mark, from, to string) {
	i := slices.IndexFunc(h.marks, func(old Mark) bool {
		return old.from == m.from && old.to == m.to && m.began.Sub(old.ended) <= 2*pointEvery
	})
	if i >= 0 {
		m.began, m.slots = h.marks[i].began, m.slots+h.marks[i].slots
		h.marks = slices.Delete(h.marks, i, i+1)
	}
	m.Kind, m.Text = "migration", fmt.Sprintf("%s moved from %s to %s", terminal.Plural(m.slots, "slot"), from, to)
	h.marks = append(h.marks, m)
}

// overlap counts the slots that two sorted lists of ranges have in common.
func overlap(a, b []Range) (slots int) {
	for len(a) > 0 && len(b) > 0 {
		slots += max(min(a[0][1], b[0][1])-max(a[0][0], b[0][0])+1, 0)
		if a[0][1] < b[0][1] {
			a = a[1:]
		} else {
			b = b[1:]
		}
	}
	return slots
}

// History returns the last hour of the shard with the given Number, or of the cluster for 0.
func (w *Watcher) History(shard int) History {
	w.mu.Lock()
	defer w.mu.Unlock()
	h := History{At: []int64{}, Series: map[string][]*float32{}, Marks: []Mark{}}
	for _, f := range w.history.frames {
		h.At = append(h.At, unixSeconds(f.at))
		row := slices.Index(f.shards, shard)
		for i, name := range seriesNames {
			var value *float32
			if at := row*len(seriesNames) + i; row >= 0 && !math.IsNaN(float64(f.values[at])) {
				value = &f.values[at]
			}
			h.Series[name] = append(h.Series[name], value)
		}
	}
	for _, m := range w.history.marks {
		if shard == 0 || shard == m.from || shard == m.to {
			m.At, m.Until = unixSeconds(m.began), unixSeconds(m.ended)
			h.Marks = append(h.Marks, m)
		}
	}
	return h
}

// unixSeconds dates a past moment by the present clock, so that points stay in order when the clock is set.
func unixSeconds(t time.Time) int64 {
	now := time.Now()
	return now.Add(t.Sub(now)).Unix()
}

// points returns the last hour of one node.
func (w *Watcher) points(addr string) []Point {
	w.mu.Lock()
	defer w.mu.Unlock()
	points, hash := []Point{}, addrHash(addr)
	for _, f := range w.history.frames {
		if i := slices.Index(f.nodes, hash); i >= 0 {
			point := Point{At: unixSeconds(f.at)}
			if v := f.values[len(f.shards)*len(seriesNames)+i*nodeValues:]; !math.IsNaN(float64(v[0])) {
				point.Up, point.Ops, point.Memory, point.Clients = true, int64(v[0]), int64(v[1]), int64(v[2])
			}
			points = append(points, point)
		}
	}
	return points
}
