package proxy

import (
	"github.com/skeindb/skein/internal/base/resp"
)

func (p *Proxy) listChannels(c asker, r request) reply {
	replies := askNodes(c, r)
	if first := pick(replies, true, okReply()); first.Failed() {
		return first
	}
	return arrayReply(union(replies)...)
}

func (p *Proxy) numPat(c asker, _ request) reply {
	return intReply(int64(len(union(askNodes(c, p.links.Request("cluster", "forward", "patterns"))))))
}

func (p *Proxy) numSub(c asker, r request) reply {
	counts := make([]int64, len(r.Argv)-2)
	for _, one := range askNodes(c, r) {
		if e := one.Elems(); len(e) == 2*len(counts) {
			for i := range counts {
				counts[i] += e[2*i+1].Int()
			}
		}
	}
	var pairs []reply
	for i, n := range counts {
		pairs = append(pairs, resp.AppendBulk(nil, r.Argv[2+i]), intReply(n))
	}
	return arrayReply(pairs...)
}
