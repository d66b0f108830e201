package balance

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/keysize"
)

// usage is the memory of one database of a node.
type usage struct {
	all, expiring Weights              // expiring is known only with probe.ttls
	unmovable     Weights              // the part of all that cannot move to a disk; known only with probe.unmovable
	largest       map[int]keysize.Size // by slot, of the keys above LargeKey; known only after a scan
	indexes       []*searchIndex
	strings       *stringUsage // only if values may change their size at a target
	names         *nameUsage   // only with probe.names
}

// searchIndex is what it takes to divide the memory of an index among the slots.
type searchIndex struct {
	prefixes   []resp.Reply
	size, docs float64 // in the whole cluster
	keys       Weights // how many of the node's keys have one of the prefixes
}

// newUsage begins the usage of the selected database. An index that cannot be read is left out.
func (p *probe) newUsage() *usage {
	u := new(usage)
	if p.node.IndexMemory() == 0 {
		return u
	}
	names, _ := p.conn.Ask(replyTime, "FT._LIST")
	for _, name := range names.Elems {
		info, _ := p.conn.Ask(replyTime, "FT.INFO", name.Text())
		x := &searchIndex{prefixes: info.Field("index_definition").Field("prefixes").Elems,
			size: number(info.Field("total_index_memory_sz_mb")), docs: number(info.Field("num_docs"))}
		if x.docs > 0 {
			u.indexes = append(u.indexes, x)
		}
	}
	return u
}

// noteLarge records the size of a key above LargeKey.
func (u *usage) noteLarge(slot int, size keysize.Size) {
	if u.largest == nil {
		u.largest = map[int]keysize.Size{}
	}
	u.largest[slot] = u.largest[slot].Max(size)
}

// add counts a key of some size, which stands for n keys of its slot.
func (u *usage) add(slot int, key []byte, size int64, n float64) {
	u.all[slot] += n * float64(size)
	for _, x := range u.indexes {
		if len(x.prefixes) == 0 || slices.ContainsFunc(x.prefixes, func(p resp.Reply) bool { return bytes.HasPrefix(key, p.Str) }) {
			x.keys[slot] += n
		}
	}
}

// addIndexes divides the memory of the node's search indexes among the keys that they cover or, if those are
// unknown, among all keys.
func (p *probe) addIndexes() {
	shares, indexed, all := map[*usage]*Weights{}, 0.0, 0.0
	for _, u := range p.usage {
		share := new(Weights)
		for _, x := range u.indexes {
			perKey := x.size / max(x.docs, x.keys.total())
			for slot, n := range &x.keys {
				share[slot] += n * perKey
			}
		}
		shares[u], indexed, all = share, indexed+share.total(), all+u.all.total()
	}
	memory := float64(p.node.IndexMemory())
	for u, share := range shares {
		total := indexed
		if indexed == 0 {
			share, total = &u.all, all
		}
		for slot, size := range &u.all {
			if size > 0 {
				growth := 1 + memory*share[slot]/total/size
				u.unmovable[slot] += size * (growth - 1)
				u.all[slot] *= growth
				u.expiring[slot] *= growth
			}
		}
	}
}

func (w *Weights) total() (sum float64) {
	for _, weight := range w {
		sum += weight
	}
	return sum
}

func number(v resp.Reply) float64 {
	if f, err := strconv.ParseFloat(v.Text(), 64); err == nil {
		return f
	}
	return float64(v.Int)
}
