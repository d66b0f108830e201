package balance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/skeindb/skein/internal/tools/health"
	"github.com/skeindb/skein/internal/tools/terminal"
)

// Shortage is a node that moves would take past its memory limit.
type Shortage struct {
	Node          *health.Node
	Added, Excess int64  // bytes
	Evictable     int64  // the bytes that it can free
	Databases     []int  // where those are
	lacks         string // a setting by which some of the keys are compressed at their source
}

func (s Shortage) String() string {
	added := terminal.Size(s.Added)
	if s.lacks != "" {
		added += " (uncompressed, because it does not have " + s.lacks + " on)"
	}
	return fmt.Sprintf("%s uses %s and would receive about %s, which exceeds its %s",
		s.Node.Addr, terminal.Size(s.Node.DataSize()), added, DescribeLimit(s.Node, s.Node.MemoryLimit()))
}

// overfilled returns the targets that have no room for moves of the given sizes.
func overfilled(p *health.Picture, moves []Move, size func(Move) float64) (all []Shortage) {
	added, unmovable, lacks := map[string]int64{}, map[string]int64{}, map[string]string{}
	for _, m := range moves {
		from, to, bytes := p.ByID(m.From), p.ByID(m.To), size(m)
		added[m.To] += int64(bytes)
		unmovable[m.To] += int64(bytes * float64(from.Unmovable()) / float64(max(from.DataSize(), 1)))
		if expands(from, to) {
			lacks[m.To] = "string-compression"
		} else if expandsIdle(from, to) {
			lacks[m.To] = "compress-idle-after"
		}
	}
	for _, n := range p.Nodes {
		in := NewIntake(n)
		in.Added, in.Unmovable = added[n.ID], unmovable[n.ID]
		if in.Added > 0 && in.Limit > 0 && in.Excess() > 0 {
			s := in.Shortage()
			s.lacks = lacks[n.ID]
			all = append(all, s)
		}
	}
	return all
}

// SurelyFits reports whether the targets have room even for all that their sources hold.
func SurelyFits(p *health.Picture, moves []Move) bool {
	return len(overfilled(p, moves, func(m Move) float64 { return float64(p.ByID(m.From).DataSize()) * meanGrowth(p, m) })) == 0
}

// CheckRoom returns an error if the moves would take a node past its memory limit, where it would evict
// keys or refuse writes. memory is called only if there is a doubt.
func (plan Plan) CheckRoom(p *health.Picture, memory func() (*Weights, error)) error {
	if SurelyFits(p, plan.Moves) {
		return nil
	}
	bytes, err := memory()
	if err != nil {
		return err
	}
	if all := overfilled(p, plan.Moves, func(m Move) float64 { return bytes.sum(m.Slots) * meanGrowth(p, m) }); len(all) > 0 {
		var texts []string
		for _, s := range all {
			texts = append(texts, s.String())
		}
		return fmt.Errorf("%s. Raise the limit, or add a shard", strings.Join(texts, "; "))
	}
	return nil
}

// Shortages measures every key of the sources. It returns the targets that lack room, with what they could evict.
// If only field names cannot be measured, it returns those targets and an error.
func Shortages(ctx context.Context, p *health.Picture, connect Connect, moves []Move) ([]Shortage, error) {
	s := survey{p: p, connect: connect, moves: moves, probes: map[string]*probe{}}
	var sources, targets []string
	for _, m := range moves {
		sources = append(sources, m.From)
	}
	if err := s.add(ctx, sources); err != nil {
		return nil, err
	}
	all := overfilled(p, moves, func(m Move) (bytes float64) {
		for _, u := range s.probes[m.From].usage {
			size, _ := u.arriving(p, m, s.probes[m.From])
			bytes += size
		}
		return bytes
	})
	for _, one := range all {
		targets = append(targets, one.Node.ID)
	}
	if err := s.add(ctx, targets); err != nil {
		return nil, err
	}
	for i := range all {
		s.findEvictable(&all[i])
	}
	return all, s.unreadNames()
}

// survey is the memory of some nodes.
type survey struct {
	p       *health.Picture
	connect Connect
	moves   []Move
	probes  map[string]*probe // by node ID
}

// add measures those of the nodes that are new to it, all at the same time.
func (s *survey) add(ctx context.Context, ids []string) error {
	errs := make([]error, len(ids))
	var wg sync.WaitGroup
	for i, id := range ids {
		if s.probes[id] != nil {
			continue
		}
		pr := &probe{node: s.p.ByID(id), slotOf: s.p.Pins().Slot, ttls: true, expanding: map[int]bool{}}
		for _, m := range s.moves {
			if to := s.p.ByID(m.To); m.From == id {
				pr.expands = pr.expands || expands(pr.node, to)
				if expandsIdle(pr.node, to) {
					for _, slot := range m.Slots {
						pr.expanding[slot] = true
					}
				}
				pr.shrinksIdle = pr.shrinksIdle || shrinksIdle(pr.node, to)
				pr.unpacks = pr.unpacks || pr.node.HashGrowth(to) > 0
				pr.shrinks = pr.shrinks || shrinks(pr.node, to)
				pr.names = pr.names || s.namesMatter(m)
			}
		}
		s.probes[id] = pr
		wg.Go(func() {
			if err := pr.run(ctx, s.connect, Memory); err != nil {
				errs[i] = fmt.Errorf("cannot measure the keys of %s: %w", pr.node.Addr, err)
			}
		})
	}
	wg.Wait()
	return cmp.Or(ctx.Err(), errors.Join(errs...))
}

// findEvictable adds up what a target may evict of its own keys and of those that it receives. Keys cannot be
// evicted until their slot has arrived, so an unsharded database must fit as a whole.
func (s *survey) findEvictable(short *Shortage) {
	in, pins := NewIntake(short.Node), s.p.Pins()
	in.Added = short.Added
	for db, u := range s.probes[in.Node.ID].usage {
		in.addKeys(db, u.all.total(), u.expiring.total())
	}
	for _, m := range s.moves {
		for db, u := range s.probes[m.From].usage {
			if _, pinned := pins[db]; m.To == in.Node.ID && !pinned {
				all, expiring := u.arriving(s.p, m, s.probes[m.From])
				in.addKeys(db, all, expiring)
			}
		}
	}
	found := in.Shortage()
	short.Evictable, short.Databases = found.Evictable, found.Databases
}
