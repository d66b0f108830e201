package transfer

import (
	"context"
	"fmt"
	"strings"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/terminal"
)

// loan is a primary whose maxmemory is raised while the keys are written.
type loan struct {
	addr  string
	limit int64 // before and afterwards
}

// overshoot is by how much the data of a full server may exceed its limit. The check for room allows it, and a loan covers it.
func overshoot(limit int64) int64 { return limit / 20 }

// spare is the size of a loan, with room for the buffers of a transfer.
func spare(limit int64) int64 { return overshoot(limit) + 2<<20 }

// explains reports whether a maxmemory is one of the loan's values. Any other was set by an operator.
func (l loan) explains(limit int64) bool {
	more := limit - l.limit
	return more == 0 || more == spare(l.limit) || more == l.limit/50+2<<20 // as releases up to 0.6.0 lent
}

// canLend reports whether raising a primary's maxmemory would give it room.
func (p *Plan) canLend(r *room) bool {
	container := client.Number(p.t.InfoOf(r.Node.Addr), "mem_container_room")
	return p.o.LendRoom && p.t.setLimit(r.Node.Addr) == r.Limit && (container == 0 || container > r.Limit+r.Excess())
}

// setLimit returns a node's maxmemory, or 0 if that is unknown or the limit comes from its container.
func (t *Target) setLimit(addr string) int64 {
	v, _ := t.Ask(addr, "CONFIG", "GET", "maxmemory")
	return client.Number(v.Fields(), "maxmemory")
}

// Loans returns the limits that LendRoom raises. The caller stores them first, in case it is killed.
func (p *Plan) Loans() string {
	var pairs []string
	for _, l := range p.lent {
		pairs = append(pairs, fmt.Sprintf("%s=%d", l.addr, l.limit))
	}
	return strings.Join(pairs, ",")
}

// earlierLoan returns the loan that an interrupted transfer gave to a primary.
func (p *Plan) earlierLoan(n Primary) (loan, bool) {
	l := loan{n.Addr, client.Number(client.Pairs(p.o.Loans), n.Addr)}
	return l, l.limit > 0 && l.explains(n.limit())
}

// LendRoom raises the limits that the plan has named. takeBack lowers them again, also after an interruption.
func (p *Plan) LendRoom(out *terminal.Progress) (takeBack func()) {
	t := *p.t
	t.ctx = context.WithoutCancel(t.ctx)
	set := func(spares int64) {
		for _, l := range p.lent {
			limit := l.limit + spares*spare(l.limit)
			v, err := t.Ask(l.addr, "CONFIG", "GET", "maxmemory")
			if now := client.Number(v.Fields(), "maxmemory"); err == nil && now != limit && l.explains(now) {
				_, err = t.Ask(l.addr, "CONFIG", "SET", "maxmemory", fmt.Sprint(limit))
			}
			if err != nil {
				out.Linef("Warning: maxmemory was not set to %d: %v.", limit, err)
			}
		}
	}
	set(1)
	return func() { set(0) }
}
