package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// clockTolerance is how far the clocks of two nodes may differ without a remark.
const clockTolerance = time.Minute

// clockReading is a node's time, and when it was read.
type clockReading struct {
	said, at time.Time
}

// readClock takes the time from an INFO reply that has just arrived. It returns nil if the reply has none.
func readClock(info map[string]string) *clockReading {
	micros := number(info["server_time_usec"])
	if micros == 0 {
		return nil
	}
	return &clockReading{time.UnixMicro(micros), time.Now()}
}

func (r *clockReading) aheadOf(o *clockReading) time.Duration {
	return r.said.Sub(o.said) - r.at.Sub(o.at)
}

// clocks reports the two nodes whose clocks are furthest apart.
func (e *examination) clocks() {
	nodes := slices.DeleteFunc(slices.Clone(e.p.Nodes), func(n *Node) bool { return n.clock == nil })
	if len(nodes) < 2 {
		return
	}
	slices.SortStableFunc(nodes, func(a, b *Node) int { return cmp.Compare(a.clock.aheadOf(b.clock), 0) })

	slow, middle, fast := nodes[0], nodes[(len(nodes)-1)/2], nodes[len(nodes)-1]
	gap := fast.clock.aheadOf(slow.clock)
	if gap <= clockTolerance {
		return
	}

	odd, relation := fast, "ahead of"
	if middle.clock.aheadOf(slow.clock) > gap/2 {
		odd, relation = slow, "behind"
	}
	e.add(remark, odd, fmt.Sprintf("The clock of %s is %s %s that of another node", odd.Addr, gap.Round(time.Second), relation),
		"Synchronize the clocks, for example with NTP. They decide when keys expire, and which of two concurrent changes of a user or a setting wins.", "")
}
