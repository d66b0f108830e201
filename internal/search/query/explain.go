package query

import (
	"fmt"
	"math"
	"strings"
)

// Explain returns the query's tree in the format of FT.EXPLAIN.
func (q *Query) Explain() string {
	k := q.KNN
	if k == nil {
		return q.explain(q.Root) + "\n"
	}
	head := "VECTOR"
	if q.Root.Kind != Everything {
		head = braces(head, q.explain(q.Root)) + " =>"
	}
	return fmt.Sprintf("%s {K=%d nearest vectors in vector index associated with field @%s, yields distance as `%s`}\n",
		head, k.K, q.def.Fields[k.Field].Name, q.Distances[0])
}

func braces(head string, lines ...string) string {
	return head + " {\n  " + strings.ReplaceAll(strings.Join(lines, "\n"), "\n", "\n  ") + "\n}"
}

func (q *Query) explain(n *Node) string {
	var children, attributes []string
	for _, c := range n.Children {
		children = append(children, q.explain(c))
	}
	if n.Weight != 1 {
		attributes = append(attributes, fmt.Sprintf("$weight: %g;", n.Weight))
	}
	if !n.isPhrase() && (n.Slop >= 0 || n.InOrder) {
		attributes = append(attributes, fmt.Sprintf("$slop: %d; $inorder: %t;", n.Slop, n.InOrder))
	}
	s := q.scope(n) + q.describe(n, children)
	if attributes != nil {
		s += " => { " + strings.Join(attributes, " ") + " }"
	}
	return s
}

func (n *Node) isPhrase() bool { return n.Kind == And && n.Slop == 0 && n.InOrder }

func (q *Query) scope(n *Node) string {
	if n.In == nil {
		return ""
	}
	var names []string
	for i := range q.def.Fields {
		if n.Covers(i) {
			names = append(names, q.def.Fields[i].Name)
		}
	}
	if names == nil {
		return "@NULL:"
	}
	return "@" + strings.Join(names, "|") + ":"
}

func (q *Query) describe(n *Node, children []string) string {
	field := ""
	if n.Field >= 0 {
		field = q.def.Fields[n.Field].Name
	}
	switch n.Kind {
	case Everything:
		return "<WILDCARD>"
	case And:
		if n.isPhrase() {
			return braces("EXACT", children...)
		}
		return braces("INTERSECT", children...)
	case Or:
		if n.Field >= 0 {
			return braces("TAG:@"+field, children...)
		}
		return braces("UNION", children...)
	case Not:
		return "NOT" + braces("", children...)[1:]
	case Optional:
		return "OPTIONAL" + braces("", children...)[1:]
	case Term:
		in := q.scope(n)
		forms := []string{in + n.Text}
		if n.Stem != "" {
			forms = append(forms, in+"+"+n.Stem+"(expanded)")
		}
		for _, v := range n.Variants {
			forms = append(forms, in+v+"(expanded)")
		}
		if len(forms) == 1 {
			return n.Text
		}
		return braces("UNION", forms...)
	case Prefix:
		return "PREFIX{" + n.Text + "*}"
	case Suffix:
		return "SUFFIX{*" + n.Text + "}"
	case Infix:
		return "INFIX{*" + n.Text + "*}"
	case Wildcard:
		return "WILDCARD{" + n.Text + "}"
	case Fuzzy:
		return "FUZZY{" + n.Text + "}"
	case Range:
		low, above := describeBound(n.Min, n.openMin, -1)
		high, below := describeBound(n.Max, n.openMax, 1)
		return fmt.Sprintf("NUMERIC {%s %s @%s %s %s}", low, above, field, below, high)
	case Circle:
		return fmt.Sprintf("GEO %s:{%f,%f --> %f m}", field, n.Lon, n.Lat, n.Radius)
	case VectorRange:
		return fmt.Sprintf("VECTOR {Vectors that are within %g distance radius in vector index associated with field @%s}", n.Radius, field)
	case Missing:
		return "ISMISSING{" + field + "}"
	}
	return "<empty>"
}

func describeBound(x float64, open bool, outward int) (number, relation string) {
	if relation = "<="; open {
		x, relation = math.Nextafter(x, math.Inf(outward))+0, "<"
	}
	return strings.ToLower(strings.TrimPrefix(fmt.Sprintf("%f", x), "+")), relation
}
