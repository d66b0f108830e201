package ds

// Each calls visit with the numbers below n, as far as the budget goes, and continues there in the next
// step. It is for structures that keep their refs in an array, and reports whether it has finished.
func (m *Mover) Each(n int, visit func(i int)) bool {
	return m.Run(func() bool {
		for ; m.at.Ms < uint64(n) && m.Budget > 0; m.at.Ms++ {
			visit(int(m.at.Ms))
		}
		return m.at.Ms >= uint64(n)
	})
}
