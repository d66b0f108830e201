package balance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/skeindb/skein/internal/tools/health"
	"github.com/skeindb/skein/internal/tools/keysize"
	"github.com/skeindb/skein/internal/tools/terminal"
)

// Shortage is a node that moves would take past its memory limit.
type Shortage struct {
	Node          *health.Node
	Added, Excess int64  // bytes
	Evictable     int64  // the bytes that it can free
	Databases     []int  // where those are
	Limit         string // describes the limit
	lacks         string // a setting by which some of the keys are compressed at their source
	// hopeless says that one key is too much, or what cannot move to the disk. Nothing is Evictable then, because the node might
	// evict all its keys in vain. A key whose value is on the disk frees little memory.
	hopeless bool
	// Fatal is set if the kernel may kill the node while the largest key arrives.
	Fatal error
}

func (s Shortage) String() string {
	added := terminal.Size(s.Added)
	if s.lacks != "" {
		added += " (uncompressed, because it does not have " + s.lacks + " on)"
	}
	return fmt.Sprintf("%s uses %s and would receive about %s, which exceeds its %s",
		s.Node.Addr, terminal.Size(s.Node.DataSize()), added, s.Limit)
}

// cargo is what a move brings, in bytes: all keys, their part that cannot move to a disk, and the largest one.
type cargo struct {
	all, unmovable float64
	largest        keysize.Size
}

// overfilled returns the targets that have no room for moves. own returns what cannot move to a disk of the keys that a target has.
func overfilled(p *health.Picture, moves []Move, size func(Move) cargo, own func(*health.Node) int64) (all []Shortage) {
	added, lacks := map[string]cargo{}, map[string]string{}
	for _, m := range moves {
		from, to := p.ByID(m.From), p.ByID(m.To)
		had, more := added[m.To], size(m)
		added[m.To] = cargo{had.all + more.all, had.unmovable + more.unmovable, had.largest.Max(more.largest)}
		if expands(from, to) {
			lacks[m.To] = "string-compression"
		} else if expandsIdle(from, to) {
			lacks[m.To] = "compress-idle-after"
		}
	}
	for _, n := range p.Nodes {
		in, c := NewIntake(n), added[n.ID]
		in.Added, in.Unmovable, in.Largest, in.ownUnmovable = int64(c.all), int64(c.unmovable), c.largest, own(n)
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
	whole := func(m Move) cargo {
		from, growth := p.ByID(m.From), meanGrowth(p, m)
		inMemory := float64(from.CountedMemory()) * growth
		return cargo{float64(from.DataSize()) * growth, inMemory, keysize.Worst(int64(inMemory))}
	}
	return len(overfilled(p, moves, whole, (*health.Node).CountedMemory)) == 0
}

// CheckRoom returns an error if the moves would take a node past its memory limit, where it would evict
// keys or refuse writes. memory is called only if there is a doubt. Unlike Shortages, it takes all values to be small, and able to move to a disk.
func (plan Plan) CheckRoom(p *health.Picture, memory func() (*Weights, error)) error {
	if SurelyFits(p, plan.Moves) {
		return nil
	}
	bytes, err := memory()
	if err != nil {
		return err
	}
	size := func(m Move) cargo { return cargo{all: bytes.sum(m.Slots) * meanGrowth(p, m)} }
	if all := overfilled(p, plan.Moves, size, func(*health.Node) int64 { return 0 }); len(all) > 0 {
		var texts []string
		for _, s := range all {
			texts = append(texts, s.String())
		}
		return fmt.Errorf("%s. Raise the limit, or add a shard", strings.Join(texts, "; "))
	}
	return nil
}

// Shortages measures every key of the sources, and of the targets with maxdisk. It returns the targets that lack room, with what they could evict.
// If only field names cannot be measured, it returns those targets and an error.
func Shortages(ctx context.Context, p *health.Picture, connect Connect, moves []Move) ([]Shortage, error) {
	s := survey{p: p, connect: connect, moves: moves, probes: map[string]*probe{}}
	var first, targets []string
	for _, m := range moves {
		first = append(first, m.From)
		if p.ByID(m.To).UsesDisk() {
			first = append(first, m.To)
		}
	}
	if err := s.add(ctx, first); err != nil {
		return nil, err
	}
	all := overfilled(p, moves, s.size, func(n *health.Node) int64 { return s.probes[n.ID].unmovableBytes() })
	for _, one := range all {
		targets = append(targets, one.Node.ID)
	}
	if err := s.add(ctx, targets); err != nil {
		return nil, err
	}
	for i := range all {
		if !all[i].hopeless {
			s.findEvictable(&all[i])
		}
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

// size returns what a move adds to its target.
func (s *survey) size(m Move) (c cargo) {
	for _, u := range s.probes[m.From].usage {
		all, _ := u.arriving(s.p, m, s.probes[m.From])
		c.all, c.unmovable = c.all+all, c.unmovable+u.unmovable.sum(m.Slots)
		for _, slot := range m.Slots {
			c.largest = c.largest.Max(u.largest[slot])
		}
	}
	if m.Streamed {
		c.largest = c.largest.InPieces()
	}
	return c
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
			to := s.p.ByID(m.To)
			pr.unmovable = pr.unmovable || (to.UsesDisk() && (m.From == id || m.To == id))
			if m.From == id {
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
	in.Added, in.ownUnmovable = short.Added, 0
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
