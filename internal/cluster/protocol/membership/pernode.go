package membership

// PerNode keeps a value for each node of the table, so that another package can own what it knows
// about nodes. The zero value is ready to use.
type PerNode[T any] struct{ entries []perNodeEntry[T] }

type perNodeEntry[T any] struct {
	node  *Node // tells a node from a deleted one that had the same Idx
	value T
}

// Of returns n's value, which is zero at first and after n is deleted. The pointer is valid until
// Of is called for another node.
func (p *PerNode[T]) Of(n *Node) *T {
	if n.Gone {
		return new(T)
	}
	for len(p.entries) <= int(n.Idx) {
		p.entries = append(p.entries, perNodeEntry[T]{})
	}
	e := &p.entries[n.Idx]
	if e.node != n {
		*e = perNodeEntry[T]{node: n}
	}
	return &e.value
}
