package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
)

// The compaction rules of time series need care. DUMP leaves them out, and a rule writes to its destination
// without a command that names it. So after a source was copied, its destinations are copied again. After a
// destination was copied, its rule is created at the target.
//
// No command returns the state of a rule's open bucket, so the target computes it from the samples. That can give
// another result, above all if some are past the retention period. The hand-over names those destinations.

const seriesType = "TSDB-TYPE"

// seriesLinks is what TS.INFO says about the rules of a time series.
type seriesLinks struct {
	source *string
	rules  []resp.Reply // each has the destination, the bucket's length, the aggregator and the alignment

	newest, retention int64
}

// readLinks asks the origin about keys of one database. Those that are no time series any more have no links.
func readLinks(from *link, keys []key) ([]seriesLinks, error) {
	ask := make([][]string, len(keys))
	for i, k := range keys {
		ask[i] = []string{"TS.INFO", k.name}
	}
	all := make([]seriesLinks, len(keys))
	var failed error
	err := from.run(keys[0].db, ask, func(i int, v resp.Reply) {
		switch err := v.Err(); {
		case err == nil, client.Is(err, client.NoSuchSeries, client.NotASeries), client.HasCode(err, "WRONGTYPE"):
		case client.HasCode(err, "MOVED"):
			failed = errTopology
		default:
			failed = fmt.Errorf("%s: TS.INFO %q: %w", from.RemoteAddr(), keys[i].name, v.Err())
		}
		for e := v.Elems; len(e) >= 2; e = e[2:] {
			switch e[0].Text() {
			case "rules":
				all[i].rules = e[1].Elems
			case "lastTimestamp":
				all[i].newest = e[1].Int
			case "retentionTime":
				all[i].retention = e[1].Int
			case "sourceKey":
				if source := e[1].Text(); !e[1].Null {
					all[i].source = &source
				}
			}
		}
	})
	return all, errors.Join(err, failed)
}

// copyRules is called after some time series of one database were copied.
func (r *round) copyRules(ctx context.Context, s *shard, from *link, to *writer, series []key) error {
	links, err := readLinks(from, series)
	if err != nil {
		return err
	}
	var sources, destinations []key
	s.locked(func() {
		for i, l := range links {
			for _, rule := range l.rules {
				if len(rule.Elems) > 0 {
					s.mark(key{series[i].db, rule.Elems[0].Text()})
				}
			}
			if l.source != nil {
				sources, destinations = append(sources, key{series[i].db, *l.source}), append(destinations, series[i])
			}
		}
	})
	if len(sources) == 0 {
		return nil
	}
	if links, err = readLinks(from, sources); err != nil {
		return err
	}
	var writes [][]string
	var of []copiedRule
	for i, l := range links {
		for _, rule := range l.rules {
			if e := rule.Elems; len(e) >= 3 && e[0].Text() == destinations[i].name {
				create := []string{"TS.CREATERULE", sources[i].name, e[0].Text(), "AGGREGATION", e[2].Text(), e[1].Text()}
				if len(e) > 3 {
					create = append(create, e[3].Text())
				}
				// Deleting nothing from the open bucket makes the new rule read the samples that are in it already.
				end := strconv.FormatInt(math.MaxInt64, 10)
				copied := copiedRule{destination: destinations[i]}
				if l.retention > 0 && !slices.Contains(plainAggregators, strings.ToLower(e[2].Text())) {
					copied.wholeFrom = l.newest - l.retention
				}
				writes, of = append(writes, create, []string{"TS.DEL", sources[i].name, end, end}), append(of, copied)
			}
		}
	}
	err = to.run(ctx, series[0].db, writes, func(i int, v resp.Reply) {
		// A source that is missing or out of date will be copied, and then this destination again.
		if v.Err() != nil && !client.Is(v.Err(), client.SeriesRuleRefused, client.NotASeries) {
			r.refuse(of[i/2].destination, fmt.Errorf("its compaction rule from %q: %w", writes[i][1], v.Err()))
		}
	})
	if err != nil || len(of) == 0 {
		return err
	}
	return r.compareBuckets(ctx, from, to, of)
}

// plainAggregators have no state beside their value.
var plainAggregators = []string{"min", "max", "sum", "first", "last", "count", "countnan", "countall"}

// copiedRule is a rule that has just been created at the target.
type copiedRule struct {
	destination key
	// An open bucket that starts before wholeFrom may lack samples even if its value is right, as an average can.
	wholeFrom int64
}

// compareBuckets notes the rules whose open bucket at the target is not known to be that of the origin.
func (r *round) compareBuckets(ctx context.Context, from *link, to *writer, rules []copiedRule) error {
	db, ask := rules[0].destination.db, make([][]string, len(rules))
	for i, rule := range rules {
		ask[i] = []string{"TS.GET", rule.destination.name, "LATEST"}
	}
	want := make([]string, len(rules))
	if err := from.run(db, ask, func(i int, v resp.Reply) { want[i] = sampleText(v) }); err != nil {
		return err
	}
	return to.run(ctx, db, ask, func(i int, v resp.Reply) {
		r.mu.Lock()
		defer r.mu.Unlock()
		if got := sampleText(v); got != want[i] || v.Err() != nil {
			r.inexact[rules[i].destination] = fmt.Sprintf("the origin has %s, the target has %s", want[i], got)
		} else if len(v.Elems) > 0 && v.Elems[0].Int < rules[i].wholeFrom {
			r.inexact[rules[i].destination] = fmt.Sprintf("both have %s, but the target counts only the retained samples", got)
		}
	})
}

// sampleText describes a reply to TS.GET.
func sampleText(v resp.Reply) string {
	if v.Err() != nil {
		return fmt.Sprintf("an error (%v)", v.Err())
	} else if len(v.Elems) != 2 {
		return "no value"
	}
	value, _ := strconv.ParseFloat(v.Elems[1].Text(), 64)
	return fmt.Sprintf("%v at time %d", value, v.Elems[0].Int)
}

// forgetBuckets drops what compareBuckets has noted about keys that are about to be copied again.
func (r *round) forgetBuckets(keys []key) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, k := range keys {
		delete(r.inexact, k)
	}
}

// reportBuckets names the destinations that compareBuckets has noted, and returns their number.
func (r *round) reportBuckets() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.inexact) > 0 {
		r.t.say("Warning: the open bucket of a compaction rule cannot be copied, and was computed again from the retained samples. " +
			"The next sample of these destinations may be wrong; correct it with TS.ADD ... ON_DUPLICATE LAST once it is written:")
	}
	for _, k := range slices.SortedFunc(maps.Keys(r.inexact), func(a, b key) int { return cmp.Or(a.db-b.db, strings.Compare(a.name, b.name)) }) {
		r.t.say("  %q in database %d: %s", k.name, k.db, r.inexact[k])
	}
	return len(r.inexact)
}
