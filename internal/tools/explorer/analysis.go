package explorer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/health"
	"github.com/skeindb/skein/internal/tools/saving"
)

// AnalysisQuery says how to sample a database.
type AnalysisQuery struct {
	DB     int
	Sample int64 // keys in the whole cluster
	Depth  int   // parts of a name, each ended by a colon, that make its prefix
}

// Analysis estimates what fills the memory, from the keys that were sampled so far.
type Analysis struct {
	Keys     int64    `json:"keys"` // in the database
	Planned  int64    `json:"planned"`
	Sampled  int64    `json:"sampled"`
	Denied   int64    `json:"denied"` // sampled keys that could not be measured
	Done     bool     `json:"done"`
	Prefixes []Group  `json:"prefixes"`
	Types    []Group  `json:"types"`
	TTLs     []Group  `json:"ttls"`
	Largest  []Key    `json:"largest"`
	Warnings []string `json:"warnings"`
	Measured int64    `json:"measured"`       // keys whose size was read, sampled or not
	Used     int64    `json:"used,omitempty"` // used_memory of the primaries, with their other databases, indexes, buffers and values on disk

	Saved       int64  `json:"saved,omitempty"`       // by compression on the primaries, in all databases
	Saving      *int64 `json:"saving,omitempty"`      // by string-compression, estimated for this database on the primaries that have it switched off
	SavingError string `json:"savingError,omitempty"` // why that estimate is missing or incomplete

	// The same for compress-idle-after, if all keys were idle.
	IdleSaving      *int64 `json:"idleSaving,omitempty"`
	IdleSavingError string `json:"idleSavingError,omitempty"`
}

// Group is an estimate for the keys that have something in common.
type Group struct {
	Name  string  `json:"name"`
	Keys  float64 `json:"keys"`
	Bytes float64 `json:"bytes"`
}

const (
	maxSample   = 10_000_000
	sampleBatch = 250
	sweepFactor = 100      // up to so many times the sample, the size of every key is read
	largeFactor = 8        // a key that is so much larger than the typical one counts for itself
	alwaysLarge = 16 << 10 // and so does one of more bytes than this
	maxGroups   = 10_000   // counted; beyond that, the lighter half is folded into otherGroups
	shownGroups = 30
	largestKeys = 10
	prefixBytes = 100
	reportEvery = 200 * time.Millisecond
	otherGroups = "(others)"
)

// Analyze samples a database, and reports the progress until it is done
// or ctx ends. It returns an error only before its first report.
func (u *User) Analyze(ctx context.Context, q AnalysisQuery, report func(Analysis)) error {
	if q.Sample < 1 || q.Sample > maxSample || q.Depth < 1 {
		return fmt.Errorf("the sample must have 1 to %d keys, and a prefix at least one part", maxSample)
	}
	l := u.openAll(ctx, q.DB)
	defer l.close()
	a := analyzer{depth: q.Depth, prefixes: groups{}, types: groups{}, ttls: groups{}, report: report}
	if l.proxied {
		if size, _ := l.do("DBSIZE"); size.Int > sweepFactor*q.Sample { // the proxy's RANDOMKEY favours small shards
			l.close()
			l = u.link(ctx, q.DB)
			defer l.close()
		}
	}
	if primaries := l.primaries(); !slices.ContainsFunc(primaries, func(n *health.Node) bool { return !n.Up }) {
		for _, n := range primaries {
			a.Used += n.Memory + n.OnDisk
			a.Saved += n.Saved
		}
	}
	nodes := l.sources()
	sizes, samples := make([]int64, len(nodes)), make([]int64, len(nodes))
	for i, n := range nodes {
		var size resp.Reply
		err := l.visit(n)
		if err == nil {
			size, err = l.do("DBSIZE")
		}
		if err != nil {
			a.Warnings = append(a.Warnings, leftOut(n, err))
		}
		sizes[i] = size.Int
		a.Keys += size.Int
	}
	for i, size := range sizes {
		samples[i] = min(size, max(sampleBatch, q.Sample*size/max(a.Keys, 1)))
		a.Planned += samples[i]
	}
	sweeps := l.proxied || a.Keys <= sweepFactor*q.Sample
	if !sweeps {
		a.Warnings = append(a.Warnings, fmt.Sprintf("Large keys may be missing or overstated. To measure every key, choose a sample of at least %d.", (a.Keys+sweepFactor-1)/sweepFactor))
	}
	for i, n := range nodes {
		a.strings, a.records = saving.Sample{}, saving.Sample{}
		var err error
		if samples[i] < sizes[i] && sweeps {
			err = a.sweep(l, n, samples[i], sizes[i])
		} else if samples[i] < sizes[i] {
			err = a.sample(l, n, samples[i], sizes[i])
		} else if sizes[i] > 0 {
			err = a.scan(l, n)
		}
		if ctx.Err() != nil {
			return nil
		} else if err != nil {
			a.Warnings = append(a.Warnings, leftOut(n, err))
		} else {
			a.estimateSaving(l, n)
		}
	}
	a.Done = true
	a.publish()
	return nil
}

type analyzer struct {
	Analysis
	depth                 int
	prefixes, types, ttls groups
	strings, records      saving.Sample // of the present node; records are those of all other types
	report                func(Analysis)
	reported              time.Time
}

// scan measures all keys of a node.
func (a *analyzer) scan(l *link, n *health.Node) error {
	for cursor := "0"; ; {
		keys, next, err := l.scan(n, KeyQuery{}, cursor, sampleBatch)
		a.Measured += int64(len(keys))
		a.add(keys, 1)
		if cursor = next; err != nil || cursor == "0" {
			return err
		}
	}
}

// sweep reads the size of all keys of a node. The large ones count exactly once, because a sample would miss or multiply
// them. Of the others, count in size stand for the rest.
func (a *analyzer) sweep(l *link, n *health.Node, count, size int64) error {
	var largest []Key
	for cursor, due, done := "0", int64(0), false; !done; done = cursor == "0" {
		keys, next, err := l.weigh(n, cursor, func([]byte) bool { return true })
		if err != nil {
			return err
		}
		var large, sample []Key
		limit := min(largeFactor*medianSize(keys), alwaysLarge)
		for _, k := range keys {
			if k.Bytes != nil && *k.Bytes > limit {
				large = append(large, k)
			} else if due += count; due >= size {
				sample, due = append(sample, k), due-size
			}
		}
		a.Measured += int64(len(keys))
		if err := a.addNamed(l, large, 1); err != nil {
			return err
		} else if err := a.addNamed(l, sample, float64(size)/float64(count)); err != nil {
			return err
		}
		largest, cursor = keepLargest(append(largest, keys...)), next
	}
	largest, err := l.describe(namesOf(largest))
	a.Largest = keepLargest(append(a.Largest, largest...))
	return err
}

func medianSize(keys []Key) int64 {
	sizes := []int64{0}
	for _, k := range keys {
		if k.Bytes != nil {
			sizes = append(sizes, *k.Bytes)
		}
	}
	slices.Sort(sizes)
	return sizes[len(sizes)/2]
}

func (a *analyzer) addNamed(l *link, keys []Key, weight float64) error {
	keys, err := l.describe(namesOf(keys))
	a.add(keys, weight)
	return err
}

// sample measures random keys of a node. The beginning of a SCAN would have only its first slots.
func (a *analyzer) sample(l *link, n *health.Node, count, size int64) error {
	if err := l.visit(n); err != nil {
		return err
	}
	for left := count; left > 0; left -= sampleBatch {
		names, err := l.conn.Pipeline(replyTime, slices.Repeat([][]string{{"RANDOMKEY"}}, int(min(left, sampleBatch))))
		if err == nil {
			err = names[0].Err()
		}
		if err != nil {
			return err
		}
		keys, err := l.describe(slices.DeleteFunc(names, func(v resp.Reply) bool { return v.Null || v.Err() != nil }))
		if err != nil {
			return err
		}
		a.Measured += int64(len(keys))
		a.add(keys, float64(size)/float64(count))
	}
	return nil
}

// add counts keys, each of which stands for weight keys.
func (a *analyzer) add(keys []Key, weight float64) {
	for _, k := range keys {
		if a.Sampled++; k.Bytes == nil || k.TTL == nil || k.Type == "" {
			a.Denied++
			continue
		}
		size := weight * float64(*k.Bytes)
		a.prefixes.add(prefixOf(k.ID, a.depth), weight, size)
		a.types.add(k.Type, weight, size)
		a.ttls.add(ttlGroup(*k.TTL), weight, size)
		a.Largest = append(a.Largest, k)
		if k.Type == "string" {
			a.strings.Add(k.ID, nil, *k.Bytes, weight)
		} else if saving.IsShort(k.ID, *k.Bytes) {
			a.records.Add(k.ID, nil, *k.Bytes, weight)
		}
	}
	a.Largest = keepLargest(a.Largest)
	if len(a.prefixes) > maxGroups {
		kept := a.prefixes.top(maxGroups / 2)
		clear(a.prefixes)
		for _, g := range kept {
			a.prefixes[g.Name] = g
		}
	}
	if time.Since(a.reported) >= reportEvery {
		a.publish()
	}
}

func (a *analyzer) publish() {
	a.Prefixes, a.Types, a.TTLs = a.prefixes.top(shownGroups), a.types.top(shownGroups), a.ttls.top(shownGroups)
	a.report(a.Analysis)
	a.reported = time.Now()
}

func prefixOf(name []byte, depth int) string {
	end := 0
	for i, c := range name[:min(len(name), prefixBytes)] {
		if c == ':' && depth > 0 {
			end, depth = i+1, depth-1
		}
	}
	return cmp.Or(show(string(name[:end])), "(no prefix)")
}

func ttlGroup(millis int64) string {
	switch seconds := millis / 1000; {
	case millis == -1:
		return "No TTL"
	case seconds < 60:
		return "Under a minute"
	case seconds < 3600:
		return "A minute to an hour"
	case seconds < 24*3600:
		return "An hour to a day"
	case seconds < 7*24*3600:
		return "A day to a week"
	}
	return "Over a week"
}

type groups map[string]Group

func (all groups) add(name string, keys, size float64) {
	g := all[name]
	all[name] = Group{name, g.Keys + keys, g.Bytes + size}
}

// top returns the n groups with the most bytes, and then the sum of the others.
func (all groups) top(n int) (list []Group) {
	rest := Group{Name: otherGroups}
	for _, g := range slices.SortedFunc(maps.Values(all), func(a, b Group) int { return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Name, b.Name)) }) {
		if len(list) < n && g.Name != otherGroups {
			list = append(list, g)
		} else {
			rest.Keys, rest.Bytes = rest.Keys+g.Keys, rest.Bytes+g.Bytes
		}
	}
	if rest.Keys > 0 {
		list = append(list, rest)
	}
	return list
}
