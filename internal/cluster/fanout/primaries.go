package fanout

import (
	"context"
	"fmt"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/command"
)

// slotlessTimeout is how long a primary without slots may hold up a command.
const slotlessTimeout = time.Second

// Primaries implements command.Shards.
func (s *Shards) Primaries() (all []command.Primary) {
	v := s.o.Bus.View()
	for _, n := range v.Nodes {
		const absent = model.FlagFail | model.FlagPFail | model.FlagHandshake | model.FlagNoAddr
		serves, timeout := !n.Slots.Empty(), s.o.Config.NodeTimeout()
		if n == v.Myself() || !serves && (!n.Flags.Has(model.FlagPrimary) || n.Flags&absent != 0 || n.Witness || !n.Skein) {
			continue
		} else if !serves {
			timeout = slotlessTimeout
		}
		ask := func(args ...string) (resp.Reply, error) {
			ctx, cancel := context.WithTimeout(s.o.Context, timeout)
			defer cancel()
			reply, err := s.exchange(ctx, v, n, resp.AppendCommandStrings(nil, args...))
			if err != nil {
				return reply, fmt.Errorf("node %s (%s) has not answered: %w", n.ID, s.address(n), err)
			} else if err = reply.Err(); err != nil {
				return reply, fmt.Errorf("node %s (%s) has refused it: %w", n.ID, s.address(n), err)
			}
			return reply, nil
		}
		all = append(all, command.Primary{ID: n.ID.String(), HasSlots: serves, Failed: n.Flags.Has(model.FlagFail), Ask: ask})
	}
	return all
}

// OwnSlots returns the number of slots that are assigned to this node, whether it can serve them now or not.
func (s *Shards) OwnSlots() int { return s.o.Bus.View().Myself().Slots.Len() }

// Unverified implements command.Shards.
func (s *Shards) Unverified() bool {
	v := s.o.Bus.View()
	return v.Recovery.Active || v.Safe.Behind || s.o.Engine.View().Refusal != ""
}
