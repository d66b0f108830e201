package fanout

import (
	"fmt"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/peers"
	"github.com/skeindb/skein/internal/command"
)

// slotlessTimeout is how long a silent primary without slots may hold up a command.
const slotlessTimeout = time.Second

// Primaries implements command.Shards.
func (s *Shards) Primaries() (all []command.Primary) {
	v := s.o.Bus.View()
	for _, n := range v.Nodes {
		serves := !n.Slots.Empty()
		if n == v.Myself() || (!serves && (!n.Flags.Has(model.FlagPrimary) || !peers.Reachable(n) || n.Witness || !n.RunsSkein())) {
			continue
		}
		askFor := func(c *command.Ctx, args ...string) (resp.Reply, error) {
			var r peers.Request
			if c != nil {
				r.Caller = peers.CallerOf(c)
			}
			if !serves {
				r.HungAfter, r.BusyFor = slotlessTimeout, slotlessTimeout
			}

			reply, err := s.o.Peers.Do(s.o.Context, n.ID, r, args...)
			if reply.Err() != nil {
				err = fmt.Errorf("%s has refused it: %w", s.o.Peers.Name(n), err)
			} else if err != nil && s.o.Context.Err() != nil {
				err = errStopping
			} else if err != nil {
				err = fmt.Errorf("%s has not answered: %w", s.o.Peers.Name(n), err)
			}
			return reply, err
		}
		all = append(all, command.Primary{ID: n.ID.String(), HasSlots: serves, Failed: n.Flags.Has(model.FlagFail), AskFor: askFor,
			Ask: func(args ...string) (resp.Reply, error) { return askFor(nil, args...) }})
	}
	return all
}

// Unverified implements command.Shards.
func (s *Shards) Unverified() bool {
	v := s.o.Bus.View()
	return v.Recovery.Active || v.Safe.Behind || s.o.Engine.View().Refusal != ""
}
