package bus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/cluster"
)

// If a primary comes back from a crash with less data than its replicas have, they lose the
// rest: they cannot continue its history, so they take its data in full. A primary that
// seldom or never saves to disk, under a supervisor that restarts it within the node
// timeout, can lose a shard that way although every replica had it. So before such a
// primary serves clients or replicas, it asks its replicas what they hold, and if one has
// more, lets that one take over. That is a forced manual failover. It needs the votes of a
// majority like any election, and works with replicas of every kind.

// Loaded is what a node found on its disk.
type Loaded struct {
	Keys int
	// ID and Offset are the position in the replication stream that the data corresponds
	// to. ID is empty if the file did not say, or there was no file.
	ID     string
	Offset int64
}

// How long a primary waits for replicas that cannot be asked: a replica that is starting
// refuses connections for a moment. A primary without any data waits for the node timeout
// if that is longer.
const replicaPatience = 2 * time.Second

// Times for the exchange with replicas.
const (
	askAgain     = 200 * time.Millisecond // between two rounds
	forceAgain   = 2 * time.Second        // between two orders to take over
	standBackLog = 10 * time.Second       // between two log lines
)

// holding is what a replica says it has.
type holding struct {
	node   *cluster.NodeView
	keys   bool // whether it has any
	id     string
	prevID string // of the history that id continues
	offset int64
}

// more reports whether a replica has data that is missing here. Offsets can be compared
// only within one history, which gets a new ID at each promotion or restart of the primary.
// If this node does not know its data's history, the answer is yes only if it has no keys to lose.
func (h *holding) more(own *Loaded) bool {
	if own.ID != "" {
		return (h.id == own.ID || h.prevID == own.ID) && h.offset > own.Offset
	}
	return own.Keys == 0 && h.keys
}

// StandBack returns when this node may serve with the data it has loaded. That is at once
// unless it is a primary with slots and replicas; otherwise when it is clear that no
// replica has more, or when one that has more took over. It keeps trying for as long as
// such a replica can be reached, on returns true, and ctx is not cancelled. The bus must be
// running, and nobody may read or write the data meanwhile.
func (b *Bus) StandBack(ctx context.Context, own Loaded, on func() bool) {
	if own.ID == "" && own.Keys > 0 {
		return // nothing says how old this data is
	}
	began := b.clock.Now()
	patience := replicaPatience
	if own.Keys == 0 && own.ID == "" {
		patience = max(patience, time.Duration(b.opt.Settings().NodeTimeout)*time.Millisecond)
	}
	var logged, forced time.Time
	for on() {
		v := b.View()
		if me := v.Myself(); me.Flags.Has(cluster.FlagReplica) || me.Slots.Empty() {
			b.call(untilInForce, func(*cluster.Machine, cluster.Times) {}) // returns once replication follows the new primary
			return
		}
		best, silent := b.survey(ctx, v, &own)
		if best == nil && (len(silent) == 0 || b.clock.Since(began) >= patience) {
			for _, a := range silent {
				b.opt.Log.Warn("This primary could not ask a replica whether it has newer data, and serves what it has loaded. The replica will drop any newer data",
					"replica", a.h.node.ID, "err", a.err)
			}
			return
		}
		if best != nil {
			if b.clock.Since(logged) >= standBackLog {
				logged = b.clock.Now()
				b.opt.Log.Warn("A replica has newer data than this primary has loaded: standing back until it has taken over",
					"replica", best.node.ID, "keys", own.Keys, "offset", own.Offset, "replicaOffset", best.offset)
			}
			if b.clock.Since(forced) >= forceAgain {
				forced = b.clock.Now()
				if err := b.takeOver(ctx, best.node); err != nil {
					b.opt.Log.Warn("The replica with newer data was told to take over and refused", "replica", best.node.ID, "err", err)
				}
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-b.clock.After(askAgain):
		}
	}
}

// answer is the result of asking one replica.
type answer struct {
	h   holding
	err error
}

// survey asks this node's replicas what they hold. It returns the one with the most data
// that is missing here, nil if there is none, and the replicas that could not be asked.
func (b *Bus) survey(ctx context.Context, v *cluster.View, own *Loaded) (best *holding, silent []answer) {
	me := v.Myself().ID
	var asked []*cluster.NodeView
	for _, n := range v.Nodes {
		if n.Primary == me && !n.Flags.Has(cluster.FlagFail) && n.Addr.IP != "" {
			asked = append(asked, n)
		}
	}
	answers := make(chan answer, len(asked))
	for _, n := range asked {
		go func() {
			h, err := b.holdingOf(ctx, n)
			answers <- answer{h, err}
		}()
	}
	for range asked {
		a := <-answers
		switch {
		case a.err != nil:
			silent = append(silent, a)
		case a.h.more(own) && (best == nil || a.h.offset > best.offset):
			best = &a.h
		}
	}
	return best, silent
}

// errNotReplica says that the asked node is no longer a replica of this one.
var errNotReplica = errors.New("bus: it is no replica")

func (b *Bus) holdingOf(ctx context.Context, n *cluster.NodeView) (h holding, err error) {
	h.node = n
	err = b.talk(ctx, n, func(do func(args ...string) (string, error)) error {
		f := map[string]string{}
		for _, section := range []string{"replication", "persistence", "keyspace"} {
			info, err := do("INFO", section)
			if err != nil {
				return err
			}
			for line := range strings.Lines(info) {
				if k, val, ok := strings.Cut(strings.TrimSpace(line), ":"); ok {
					f[k] = val
				}
			}
		}
		if f["role"] != "slave" {
			return errNotReplica
		}
		h.id, h.prevID = f["master_replid"], f["master_replid2"]
		offset := cmp.Or(f["skein_change_offset"], f["slave_repl_offset"]) // of a Skein node: PINGs in the stream are not data
		if h.offset, err = strconv.ParseInt(offset, 10, 64); err != nil {
			return fmt.Errorf("bus: slave_repl_offset: %w", err)
		}
		for field, value := range f {
			h.keys = h.keys || strings.HasPrefix(field, "db") && strings.HasPrefix(value, "keys=")
		}
		return nil
	})
	return h, err
}

// takeOver tells a replica to become the primary.
func (b *Bus) takeOver(ctx context.Context, n *cluster.NodeView) error {
	return b.talk(ctx, n, func(do func(args ...string) (string, error)) error {
		// Another replica may have been elected meanwhile, perhaps with more data.
		if me := b.view.Load().Myself(); !me.Flags.Has(cluster.FlagPrimary) || me.Slots.Empty() {
			return errNotReplica
		}
		// This replica may also follow that one by now, without this node having heard of
		// it.
		table, err := do("CLUSTER", "NODES")
		if err != nil {
			return err
		}
		if f := ownLine(table); len(f) < 4 || f[3] != b.view.Load().Myself().ID.String() {
			return errNotReplica
		}
		_, err = do("CLUSTER", "FAILOVER", "FORCE")
		return err
	})
}
