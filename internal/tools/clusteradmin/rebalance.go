package clusteradmin

import (
	"fmt"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/balance"
	"github.com/skeindb/skein/internal/tools/health"
	"github.com/skeindb/skein/internal/tools/terminal"
)

// rebalance gives all primaries equal shares of the slots, the memory or the load.
func (t *tool) rebalance(seed, by string) error {
	metric := balance.Metric(by)
	if by != "slots" && metric != balance.Memory && metric != balance.Load {
		return fmt.Errorf("--by %q: want slots, memory or load", by)
	}
	p, err := t.lookBeforeMove(seed)
	if err != nil {
		return err
	}
	if len(p.Moves) > 0 {
		return t.openSlotsError()
	}
	nodes, owned := primaries(p)
	for _, n := range nodes {
		if !n.Up {
			return fmt.Errorf("primary %s does not answer (%s). Start, replace or remove it first", n.Addr, n.Error)
		}
	}
	var plan []transfer
	if by == "slots" {
		keepDatabases(p, owned)
		if plan = level(owned, shares(nodes)); len(plan) == 0 {
			fmt.Fprintln(t.out, "The primaries already have even shares of the slots.")
		}
	} else {
		plan, err = t.weigh(p, metric)
	}
	if err != nil || len(plan) == 0 {
		return err
	}
	t.warnOfSecondShard(p)
	if err := t.propose(p, plan); err != nil {
		return err
	}
	if err := t.carry(p, plan); err != nil {
		return err
	}
	return t.finish(seed)
}

// weigh measures the slots, prints each primary's share, and plans the moves that even out the shares.
func (t *tool) weigh(p *health.Picture, by balance.Metric) (moves []transfer, err error) {
	connect := client.Login{User: t.user, Password: t.password, Dial: t.dial}.Open
	fmt.Fprintf(t.out, "Measuring the %s of each slot\n", by)
	weights, err := balance.Measure(t.ctx, p, connect, by)
	if err != nil {
		return nil, err
	}
	amount := func(x float64) string {
		if by == balance.Memory {
			return terminal.Size(int64(x))
		}
		return fmt.Sprintf("%.0f ops/s", x)
	}
	plan := balance.NewPlan(p, weights, by)
	for _, s := range plan.Shares {
		fmt.Fprintf(t.out, "%s: about %s", s.Addr, amount(s.Before))
		if len(plan.Moves) > 0 {
			fmt.Fprintf(t.out, ", afterwards %s", amount(s.After))
		}
		fmt.Fprintln(t.out)
	}
	for _, note := range plan.Notes {
		fmt.Fprintln(t.out, note)
	}
	for _, m := range plan.Moves {
		moves = append(moves, transfer{p.ByID(m.From), p.ByID(m.To), m.Slots})
	}
	return moves, plan.CheckRoom(p, func() (*balance.Weights, error) {
		if by == balance.Memory {
			return weights, nil
		}
		return balance.Measure(t.ctx, p, connect, balance.Memory)
	})
}
