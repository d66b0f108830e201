package importer

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/client"
)

// Client tracking reports only changes that a cache has to know about. It is silent about
// consumer groups and other stream metadata (XREADGROUP, XACK, XCLAIM, XGROUP, XSETID), about
// SWAPDB and PFDEBUG, and about a failover that sends the writes to another server. This file covers those.
// Replication reports more, but not the delivery counts and times that reading pending entries changes.

// counters are the statistics of a server from which SWAPDB and PFDEBUG can be detected.
type counters struct {
	silent, commands, connections int64
}

// checkUntracked returns an error if the shard is no longer a primary. If keys may have changed
// unreported since the last call, it arranges that all keys are copied again.
func (s *shard) checkUntracked(ctx context.Context) error {
	s.polls.Lock()
	defer s.polls.Unlock()
	info, err := s.o.info(ctx, s.addr)
	if err != nil {
		return err
	}
	if info["role"] != "master" {
		return fmt.Errorf("%s is no longer a primary", s.addr)
	}
	stats, err := s.o.info(ctx, s.addr, "commandstats")
	if err != nil && !client.Refused(err) {
		return err
	}
	var now counters
	for _, name := range []string{"swapdb", "pfdebug"} {
		calls, _, _ := strings.Cut(strings.TrimPrefix(stats["cmdstat_"+name], "calls="), ",")
		n, _ := strconv.ParseInt(calls, 10, 64)
		now.silent += n
	}
	now.commands, _ = strconv.ParseInt(info["total_commands_processed"], 10, 64)
	now.connections, _ = strconv.ParseInt(info["total_connections_received"], 10, 64)
	if was := s.counters; was != nil && !s.replicated() {
		hidden := stats["cmdstat_info"] == ""
		reset := now.commands <= was.commands || now.connections <= was.connections // CONFIG RESETSTAT
		if now.silent != was.silent || (hidden || reset) && len(s.o.shards) == 1 {  // several shards have no SWAPDB
			s.swapped.Store(true)
		}
	}
	s.counters = &now
	return nil
}

// catchUntracked runs after writes have stopped. It marks all streams as changed, and reports
// whether all keys must be copied again.
func (r *round) catchUntracked() (all bool, err error) {
	for _, s := range r.from.shards {
		if err := s.checkUntracked(r.ctx); err != nil {
			return false, err
		}
		all = all || s.swapped.Load()
		s.locked(func() {
			for k := range s.streams {
				s.mark(k)
			}
		})
	}
	if r.from.owners == nil {
		return all, nil
	}
	if err := r.from.checkOpenSlots(r.ctx); err != nil {
		return false, err
	}
	asked := r.from.shards[0].addr
	l, err := r.from.open(r.ctx, asked)
	if err != nil {
		return false, err
	}
	defer l.Close()
	owners, err := slotOwners(l, asked)
	for slot, addr := range owners {
		if addr != r.from.owners[slot].addr {
			return false, errTopology
		}
	}
	return all, err
}
