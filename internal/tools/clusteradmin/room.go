package clusteradmin

import (
	"fmt"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/balance"
	"github.com/skeindb/skein/internal/tools/health"
	"github.com/skeindb/skein/internal/tools/terminal"
)

// checkRoom prints what the targets of a plan will evict to make room. It returns an error if one cannot
// make enough, and would then refuse writes. streamed gives balance.Move.Streamed.
func (t *tool) checkRoom(p *health.Picture, plan []transfer, streamed func(transfer) bool) error {
	var moves []balance.Move
	for _, m := range plan {
		moves = append(moves, balance.Move{From: m.from.ID, To: m.to.ID, Slots: m.slots})
	}
	if balance.SurelyFits(p, moves) {
		return nil
	}
	fmt.Fprintln(t.out, "Measuring whether the keys fit")
	for i, m := range plan {
		moves[i].Streamed = streamed(m)
	}
	shortages, err := balance.Shortages(t.ctx, p, client.Login{User: t.user, Password: t.password, Dial: t.dial}.Open, moves)
	if t.ctx.Err() != nil {
		return errInterrupted
	} else if err != nil { // a user who may move slots need not be allowed to read keys
		fmt.Fprintf(t.out, "Warning: the targets may run out of memory, and then evict keys or refuse writes: %v\n", err)
	}
	for _, s := range shortages {
		if s.Fatal != nil {
			return s.Fatal
		}
		if s.Excess > s.Evictable {
			return fmt.Errorf("%s, and it cannot evict enough keys. Raise the limit, or add a shard", s)
		}
		for _, db := range s.Databases {
			if _, pinned := p.Pins()[db]; pinned && t.spareDatabases {
				return fmt.Errorf("%s, so it would evict keys of the unsharded database %d. Raise the limit, choose another shard, or protect that database with %s",
					s, db, t.suggest("skein cluster unshard", "--maxmemory-policy", "noeviction"))
			}
		}
		fmt.Fprintf(t.out, "Warning: %s. It will evict about %s of keys from %s.\n", s, terminal.Size(s.Excess), balance.NameDatabases(s.Databases, s.Node.Policy))
	}
	return nil
}
