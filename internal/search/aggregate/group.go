package aggregate

import (
	"bytes"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/search/expr"
	"github.com/skeindb/skein/internal/search/query"
	"github.com/skeindb/skein/internal/search/text"
)

// A grouping is a GROUPBY step. Its rows begin with the keys, followed by the results of the reducers.
type grouping struct {
	keys     []int
	caseless []bool // for each key; a group shows such a key as its first row spells it
	reducers []reducer
	out      layout
}

func (p *planner) readGroupBy() {
	g, keys := &grouping{out: layout{caseless: map[int]bool{}}}, p.counted("GROUPBY")
	p.arranging = nil
	p.later(func() {
		for keys.more() {
			name, ok := strings.CutPrefix(keys.next("GROUPBY"), "@")
			if !ok {
				query.Fail("Bad arguments for GROUPBY: Unknown property `%.64s`. Did you mean `@%.64s`?", name, name)
			}
			column := p.resolve(name, false)
			g.out.caseless[len(g.keys)] = p.last.caseless[column]
			g.keys, g.caseless = append(g.keys, column), append(g.caseless, p.last.caseless[column])
			g.addColumn(name)
		}
	})
	for p.accept("REDUCE") {
		function := strings.ToUpper(p.next("REDUCE"))
		a := p.counted("REDUCE")
		name := p.alias("AS", "__generated_alias"+strings.ToLower(function+strings.ReplaceAll(string(bytes.Join(a, []byte(","))), "@", "")))
		p.later(func() {
			if g.reducers = append(g.reducers, p.reducer(function, &a)); a.more() {
				a.refuse(function)
			}
			g.addColumn(name)
		})
	}
	p.later(func() { p.steps, p.last = append(p.steps, g), &g.out })
}

func (g *grouping) addColumn(name string) {
	if slices.Contains(g.out.names, name) {
		query.Fail("Property `%.64s` specified more than once", name)
	}
	g.out.column(name)
}

func (g *grouping) run(e *execution) {
	g.finish(e, g.collect(e), func(reducer int, members []*Row) State { return g.reducers[reducer].summarize(e, members) })
}

// summarize is a shard's half of run. It leaves a row for each group, with the keys and the states of the reducers.
func (g *grouping) summarize(e *execution) {
	all := g.collect(e)
	e.rows = make([]Row, len(all))
	for i, group := range all {
		e.rows[i] = Row{Origin: group.members[0].Origin, Cells: group.keys, States: make([]State, len(g.reducers))}
		for j, r := range g.reducers {
			e.rows[i].States[j] = r.summarize(e, group.members)
			e.spend(e.rows[i].States[j].bytes())
		}
	}
}

// regroup groups rows that summarize has made.
func (g *grouping) regroup(e *execution) []group {
	table := groupTable{caseless: g.caseless, byKey: map[string]int{}}
	for i := range e.rows {
		table.add(e, e.rows[i].Cells, &e.rows[i])
	}
	return table.groups
}

// combine is the other half of run, for the rows of all shards.
func (g *grouping) combine(e *execution) {
	var states []State
	g.finish(e, g.regroup(e), func(reducer int, members []*Row) State {
		states = states[:0]
		for _, r := range members {
			states = append(states, r.States[reducer])
		}
		return g.reducers[reducer].merge(e, states)
	})
}

func (g *grouping) collect(e *execution) []group {
	table, keys := groupTable{caseless: g.caseless, byKey: map[string]int{}}, make([]expr.Value, len(g.keys))
	for i := range e.rows {
		g.eachKey(&e.rows[i], keys, 0, func() { table.add(e, keys, &e.rows[i]) })
	}
	return table.groups
}

func (g *grouping) finish(e *execution, groups []group, state func(reducer int, members []*Row) State) {
	e.rows, e.total = make([]Row, len(groups)), len(groups)
	for i, group := range groups {
		cells := e.newCells(&g.out)
		results := cells[copy(cells, group.keys):]
		for j, r := range g.reducers {
			results[j] = r.finish(e, state(j, group.members))
			e.spend(results[j].Bytes())
		}
		e.rows[i].Cells = cells
	}
}

type group struct {
	keys    []expr.Value
	members []*Row
}

// A groupTable has groups in the order of their first members.
type groupTable struct {
	groups   []group
	byKey    map[string]int
	caseless []bool
	key      []byte
}

func (t *groupTable) add(e *execution, keys []expr.Value, member *Row) {
	t.key = t.key[:0]
	for i, v := range keys {
		if t.caseless[i] && v.Kind == expr.String {
			v = expr.Str(string(text.AppendLower(make([]byte, 0, 64), []byte(v.Str))))
		}
		t.key = v.AppendKey(t.key)
	}
	i, ok := t.byKey[string(t.key)]
	if !ok {
		i, t.byKey[string(t.key)] = len(t.groups), len(t.groups)
		t.groups = append(t.groups, group{keys: slices.Clone(keys)})
		e.spend(128 + list(keys).Bytes())
	}
	t.groups[i].members = append(t.groups[i].members, member)
	e.spend(16)
}

// eachKey fills values, from i on, with the keys of each group that a row is in. A list puts the row into
// a group for each of its elements.
func (g *grouping) eachKey(r *Row, values []expr.Value, i int, visit func()) {
	if i == len(values) {
		visit()
		return
	}
	v := r.Cells[g.keys[i]]
	choices := []expr.Value{v}
	if len(v.List) > 0 {
		choices = v.List
	} else if v.Kind == expr.List || v.IsNull() {
		choices[0] = null
	}
	for _, values[i] = range choices {
		g.eachKey(r, values, i+1, visit)
	}
}
