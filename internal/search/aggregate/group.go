package aggregate

import (
	"bytes"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/search/expr"
	"github.com/skeindb/skein/internal/search/query"
)

// A grouping is a GROUPBY step. Its rows begin with the keys, followed by the results of the reducers.
type grouping struct {
	keys     []int
	reducers []reducer
	out      layout
}

func (p *planner) readGroupBy() {
	g, keys := &grouping{}, p.counted("GROUPBY")
	p.arranging = nil
	p.later(func() {
		for keys.more() {
			name, ok := strings.CutPrefix(keys.next("GROUPBY"), "@")
			if !ok {
				query.Fail("Bad arguments for GROUPBY: Unknown property `%.64s`. Did you mean `@%.64s`?", name, name)
			}
			g.keys = append(g.keys, p.resolve(name, false))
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
	p.later(func() { p.steps, p.last = append(p.steps, g.run), &g.out })
}

func (g *grouping) addColumn(name string) {
	if slices.Contains(g.out.names, name) {
		query.Fail("Property `%.64s` specified more than once", name)
	}
	g.out.column(name)
}

func (g *grouping) run(e *execution) {
	var (
		groups  []row
		members [][]*row
		key     []byte
	)
	byKey, values := map[string]int{}, make([]expr.Value, len(g.keys))
	for r := range e.rows {
		g.eachKey(e.rows[r], values, 0, func() {
			key = key[:0]
			for _, v := range values {
				key = v.AppendKey(key)
			}
			i, ok := byKey[string(key)]
			if !ok {
				i, byKey[string(key)] = len(groups), len(groups)
				groups, members = append(groups, row{cells: e.newCells(&g.out)}), append(members, nil)
				copy(groups[i].cells, values)
				e.spend(128 + len(key))
			}
			members[i] = append(members[i], &e.rows[r])
			e.spend(16)
		})
	}
	for i, group := range groups {
		for j, reduce := range g.reducers {
			v := reduce(e, members[i])
			group.cells[len(g.keys)+j] = v
			e.spend(v.Bytes())
		}
	}
	e.rows, e.total = groups, len(groups)
}

// eachKey fills values, from i on, with the keys of each group that a row is in. A list puts the row into
// a group for each of its elements.
func (g *grouping) eachKey(r row, values []expr.Value, i int, visit func()) {
	if i == len(values) {
		visit()
		return
	}
	v := r.cells[g.keys[i]]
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
