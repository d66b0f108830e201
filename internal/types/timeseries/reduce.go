package timeseries

import "math"

const rowBytes = 16 // of a row with one value

// reduce merges the rows of several series into one row for each time.
func reduce(members []result, reducer aggregator) (out rows) {
	var h mergeHeap
	for _, m := range members {
		h.push(m.rows)
	}
	for sum := (accumulator{kind: reducer}); len(h) > 0; {
		time := h[0].time()
		for sum.reset(0, 0, false); len(h) > 0 && h[0].time() == time; {
			r := h.pop()
			sum.add(sample{time, r.value(0)})
			h.push(r[rowBytes:])
		}
		value := math.NaN()
		if sum.valid || reducer.counts() {
			value = sum.result()
		}
		out = appendRow(out, time, value)
	}
	return out
}

// mergeHeap is a binary heap of the rows that are left of each series, with the earliest on top. It is not
// container/heap because the order of equal times decides how sums are rounded, and must be that of Redis.
type mergeHeap []rows

func (h *mergeHeap) push(r rows) {
	if len(r) == 0 {
		return
	}
	all := append(*h, r)
	for i := len(all) - 1; i > 0 && all[i].time() < all[(i-1)/2].time(); i = (i - 1) / 2 {
		all[i], all[(i-1)/2] = all[(i-1)/2], all[i]
	}
	*h = all
}

func (h *mergeHeap) pop() rows {
	all, top := (*h)[:len(*h)-1], (*h)[0]
	(*h)[0], *h = (*h)[len(all)], all
	for i, child := 0, 1; child < len(all); i, child = child, 2*child+1 {
		if child+1 < len(all) && all[child+1].time() <= all[child].time() {
			child++
		}
		if all[i].time() < all[child].time() {
			break
		}
		all[i], all[child] = all[child], all[i]
	}
	return top
}
