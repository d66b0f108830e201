package routes

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/skeindb/skein/internal/base/resp"
)

// value is one key: the commands that write it, and what must be read afterwards.
type value struct {
	name   string // for messages
	key    string
	traits trait
	stages [2]stage // when it has been created, and when it has been changed
}

// stageID is an index into value.stages.
type stageID int

const (
	created stageID = iota
	changed
)

type stage struct {
	writes [][]string
	probes []*probe
}

// trait is a set of reasons for which a value cannot take some routes.
type trait uint8

const (
	fieldTTLs        trait = 1 << iota // Redis 7.0 lacks them
	since88                            // Redis has its type since 8.8
	module                             // Redis needs a module for its type
	noCopy                             // COPY refuses its type
	otherSlot                          // its key is too short for the hash tag
	borderlineStream                   // no file or payload suits all releases of Redis (ds.Backlens)
)

// probe is a read, and the strings and numbers of its reply at any depth.
type probe struct {
	command []string
	want    []string // nil: an estimate, on which all servers must agree with the first
	compare comparison
}

type comparison uint8

const (
	exactly     comparison = iota
	asSet                  // in any order
	asMap                  // pairs in any order
	withNumbers            // each second string is a float, however it is printed
	allNumbers
	asExpiry // of a key
)

func (s *stage) write(command ...string) { s.writes = append(s.writes, command) }

func (s *stage) read(how comparison, want []string, command ...string) {
	s.probes = append(s.probes, &probe{command, how.normalize(slices.Clone(want)), how})
}

// check returns how a reply differs from what was written, or "". An expiry may be so many milliseconds later.
func (p *probe) check(reply resp.Reply, lateMs int64) string {
	if err := reply.Err(); err != nil {
		return fmt.Sprintf("%s: %v", p.command[0], err)
	}
	if p.compare == asExpiry {
		want, _ := strconv.ParseInt(p.want[0], 10, 64)
		if want < reply.Int && reply.Int <= want+lateMs {
			return ""
		}
	}
	got := p.compare.normalize(flatten(nil, reply))
	if p.want == nil {
		p.want = got
	}

	for i := range min(len(got), len(p.want)) {
		if got[i] != p.want[i] {
			return fmt.Sprintf("%s: item %d is %.60q (%d bytes), want %.60q (%d bytes)", p.command[0], i, got[i], len(got[i]), p.want[i], len(p.want[i]))
		}
	}
	if len(got) != len(p.want) {
		return fmt.Sprintf("%s: %d items, want %d", p.command[0], len(got), len(p.want))
	}
	return ""
}

func flatten(items []string, reply resp.Reply) []string {
	switch {
	case reply.Null:
		return append(items, "(nil)")
	case reply.Kind == resp.Integer:
		return append(items, strconv.FormatInt(reply.Int, 10))
	case reply.Kind != resp.Array:
		return append(items, string(reply.Str))
	}
	for _, e := range reply.Elems {
		items = flatten(items, e)
	}
	return items
}

// normalize changes items so that those which mean the same are equal.
func (c comparison) normalize(items []string) []string {
	switch c {
	case asSet:
		slices.Sort(items)
	case asMap:
		pairs := slices.Collect(slices.Chunk(items, 2))
		slices.SortFunc(pairs, slices.Compare)
		return slices.Concat(pairs...)
	case withNumbers, allNumbers:
		for i, item := range items {
			f, err := strconv.ParseFloat(item, 64)
			if err == nil && (c == allNumbers || i%2 == 1) {
				items[i] = float(f)
			}
		}
	}
	return items
}

func float(f float64) string { return strconv.FormatFloat(f, 'g', -1, 64) }

func list(items ...string) []string { return items }

func join(tail []string, head ...string) []string { return append(head, tail...) }

// without returns the values that have none of the traits.
func without(values []*value, traits trait) []*value {
	return slices.DeleteFunc(slices.Clone(values), func(v *value) bool { return v.traits&traits != 0 })
}
