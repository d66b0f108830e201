package importer

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/resp"
)

// The compaction rules of time series need care. DUMP leaves them out, and a rule writes to its destination
// without a command that names it. So after a source was copied, its destinations are copied again. After a
// destination was copied, its rule is created at the target.

const seriesType = "TSDB-TYPE"

// seriesLinks is what TS.INFO says about the rules of a time series.
type seriesLinks struct {
	source *string
	rules  []resp.Reply // each has the destination, the bucket's length, the aggregator and the alignment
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
		switch text := v.Text(); {
		case v.Err() == nil, hasAnyPrefix(text, []string{"ERR TSDB: the key does not exist", "ERR WRONGTYPE", "WRONGTYPE"}):
		case strings.HasPrefix(text, "MOVED"):
			failed = errTopology
		default:
			failed = fmt.Errorf("%s: TS.INFO %q: %w", from.RemoteAddr(), keys[i].name, v.Err())
		}
		for e := v.Elems; len(e) >= 2; e = e[2:] {
			if name := e[0].Text(); name == "rules" {
				all[i].rules = e[1].Elems
			} else if source := e[1].Text(); name == "sourceKey" && !e[1].Null {
				all[i].source = &source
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
	var of []key
	for i, l := range links {
		for _, rule := range l.rules {
			if e := rule.Elems; len(e) >= 3 && e[0].Text() == destinations[i].name {
				create := []string{"TS.CREATERULE", sources[i].name, e[0].Text(), "AGGREGATION", e[2].Text(), e[1].Text()}
				if len(e) > 3 {
					create = append(create, e[3].Text())
				}
				// Deleting nothing from the open bucket makes the new rule read the samples that are in it already.
				end := strconv.FormatInt(math.MaxInt64, 10)
				writes, of = append(writes, create, []string{"TS.DEL", sources[i].name, end, end}), append(of, destinations[i])
			}
		}
	}
	return to.run(ctx, series[0].db, writes, func(i int, v resp.Reply) {
		// A source that is missing or out of date will be copied, and then this destination again.
		if v.Err() != nil && !hasAnyPrefix(v.Text(), []string{"ERR TSDB: the ", "ERR WRONGTYPE"}) {
			r.refuse(of[i/2], fmt.Errorf("its compaction rule from %q: %w", writes[i][1], v.Err()))
		}
	})
}
