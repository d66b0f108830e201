package inspect

import (
	"cmp"
	"slices"
)

// maxPrefixes is the number of prefixes up to which all sums are exact.
const maxPrefixes = 1 << 16

// prefixCounter finds the prefixes with the most bytes in bounded memory. It is the Space-Saving
// algorithm of Metwally, Agrawal and El Abbadi, with evictions in batches: a full table drops its
// lighter half. A prefix that enters later may have been dropped before, with at most floor bytes.
// floor never exceeds the sum of all bytes divided by limit/2, so no heavier prefix is missed.
type prefixCounter struct {
	limit  int
	index  map[string]int32 // into counts
	counts []prefixCount
	floor  int64
}

type prefixCount struct {
	prefix string
	sum          // since the prefix last entered the table
	missed int64 // an upper bound of its bytes before that
}

func (c *prefixCounter) add(prefix []byte, bytes int64) {
	i, ok := c.index[string(prefix)]
	if !ok {
		if c.index == nil {
			c.index = map[string]int32{}
		} else if len(c.counts) == c.limit {
			c.evict()
		}
		i = int32(len(c.counts))
		c.counts = append(c.counts, prefixCount{prefix: string(prefix), missed: c.floor})
		c.index[c.counts[i].prefix] = i
	}
	c.counts[i].add(bytes)
}

func (c *prefixCounter) evict() {
	slices.SortFunc(c.counts, func(a, b prefixCount) int { return cmp.Compare(b.Bytes+b.missed, a.Bytes+a.missed) })
	heaviest := c.counts[c.limit/2]
	c.floor, c.counts = max(c.floor, heaviest.Bytes+heaviest.missed), c.counts[:c.limit/2]
	clear(c.index)
	for i := range c.counts {
		c.index[c.counts[i].prefix] = int32(i)
	}
}

// heaviest returns the n prefixes with the most counted bytes.
func (c *prefixCounter) heaviest(n int) []prefixCount {
	counts := slices.SortedFunc(slices.Values(c.counts), func(a, b prefixCount) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.prefix, b.prefix))
	})
	return counts[:min(n, len(counts))]
}
