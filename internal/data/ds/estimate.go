package ds

// The MemSampled methods estimate what a value of many nodes owns from a few of them.
// They look at up to samples nodes of each kind, and are exact if there are no more.

// Extrapolate extends the sum over seen things to all of them.
func Extrapolate(sum, seen, all int) int {
	if seen == all {
		return sum
	}
	return int(float64(sum) / float64(seen) * float64(all))
}

// MemSampled estimates MemUsed from the first samples nodes and pending entries. O(groups
// and consumers).
func (s Stream) MemSampled(samples int) int {
	total := s.tree().memSampled(samples) + s.tree().valuesSampled(samples)
	l := s.groups()
	total += l.memUsed() + s.Idempotence().memSampled(samples)
	for i := range l.len() {
		g := s.GroupAt(i)
		total += g.pending().memSampled(samples) + g.pending().valuesSampled(samples) + g.consumers().memUsed()
		total += g.byTime().memSampled(samples) + g.byTime().valuesSampled(samples)
		for k := range g.Consumers() {
			total += g.ConsumerAt(k).pending().memSampled(samples)
		}
	}
	return total
}

// MemSampled estimates MemUsed.
func (t TTLTable) MemSampled(samples int) int { return t.Table.MemUsed() + t.times.memSampled(samples) }

// memSampled estimates memUsed from the first leaves.
func (t idTree) memSampled(samples int) int {
	leaf := t.first().leaf
	if leaf == 0 {
		return 0
	}
	sum, seen := 0, 0
	for n := 0; leaf != 0; leaf = t.node(leaf).next {
		if n++; n > samples {
			return Extrapolate(sum, seen, t.Len()) / idCap * (idCap + 1) // with the nodes above
		}
		sum += t.a.Size(leaf)
		seen += int(t.node(leaf).count)
	}
	return t.memUsed()
}

// valuesSampled estimates the memory of the entries' values, if each value is an
// allocation.
func (t idTree) valuesSampled(samples int) int {
	sum, seen := 0, 0
	for it := t.first(); it.valid() && seen < samples; it.next() {
		sum += t.a.Size(it.ref())
		seen++
	}
	return Extrapolate(sum, seen, t.Len())
}
