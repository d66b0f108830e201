package transfer

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/tools/balance"
	"github.com/skeindb/skein/internal/tools/health"
	"github.com/skeindb/skein/internal/tools/saving"
	"github.com/skeindb/skein/internal/tools/terminal"
)

// LargestTrial is the size of the largest value with which a tool checks that the target can read a format. A cache evicts keys
// to receive it.
const LargestTrial = 1 << 20

// LargeKey is the size above which a new value needs room beside the old one. A tool either counts it in Options.InPlace, or does not send
// such a value while the target has the key.
const LargeKey = balance.LargeKey

// room is a primary in the check for room, which is that of slot moves (balance.Intake).
type room struct {
	balance.Intake
	indexes     int64                // the part of Added that is only estimated
	arriving    map[int]balance.Size // by database
	lent        bool                 // an interrupted restore has raised its limit
	compression saving.Settings
	savings     savings // Added is without those that its settings achieve
}

// add counts some bytes of the keys of a database, with their share of its indexes. Compression would save some of them.
func (r *room) add(db int, d *Database, bytes int64, saved savings) {
	share := float64(bytes) / float64(max(d.keyBytes(), 1))
	indexes := int64(share * float64(d.IndexBytes))
	r.Unmovable += indexes + int64(share*float64(d.UnmovableBytes))
	r.savings = r.savings.plus(saved)
	if r.compression.Any() && !r.Node.UsesDisk() { // values on a disk are not compressed
		bytes = max(bytes-saved.with(r.compression), 0)
		share = float64(bytes) / float64(max(d.keyBytes(), 1))
	}
	r.Added, r.indexes = r.Added+bytes+indexes, r.indexes+indexes
	if bytes > 0 {
		r.arriving[db] = balance.Size{All: bytes, Expiring: int64(share * float64(d.ExpiringBytes))}
	}
}

func (r *room) addWhole(db int, d *Database) {
	r.add(db, d, d.keyBytes(), d.savings())
	for _, size := range d.largest {
		r.Largest = r.Largest.Max(size)
	}
}

// ample reports whether a fifth of the limit stays free, for hash tables and buffers, after so many more bytes.
func (r *room) ample(more int64) bool { return r.Limit == 0 || r.Excess()+more < -r.Limit/5 }

// planMemory places the databases that become unsharded, and checks that each primary has room.
func (p *Plan) planMemory() error {
	if err := p.estimateCompression(); err != nil {
		return err
	}
	rooms, unplaced := p.rooms(), int64(0)
	for _, db := range p.unshard {
		unplaced += p.from.Databases[db].size()
	}
	for _, r := range rooms {
		if r.Added+unplaced > 0 && !r.ample(unplaced) {
			if err := p.weigh(r); err != nil {
				return err
			}
		}
	}
	err := p.place(rooms)
	for _, r := range rooms {
		p.needsCompression = p.needsCompression || (r.compression.Any() && !r.ample(r.savings.with(r.compression)))
		if r.Added > 0 && !r.ample(0) {
			err = errors.Join(err, p.judge(r))
		}
	}
	return err
}

// rooms returns the primaries with the databases whose place is known.
func (p *Plan) rooms() (rooms []*room) {
	t := p.t
	for _, primary := range t.Primaries {
		r := &room{Intake: balance.NewIntake(primary.node()), arriving: map[int]balance.Size{}, compression: p.compression(primary)}
		r.Policy = func(db int) config.EvictionPolicy { return p.policy(r.Node, db) }
		if earlier, ok := p.earlierLoan(primary); ok {
			r.Limit, r.lent, p.lent = earlier.limit, true, append(p.lent, earlier)
			note(&p.Steps, "The maxmemory of %s is raised as in the interrupted restore, and ends at %s", primary.Addr, terminal.Size(r.Limit))
		}
		rooms = append(rooms, r)
	}
	for db, d := range p.from.Databases {
		if slot, pinned := t.Pins[db]; pinned {
			rooms[t.Owners[slot]].addWhole(db, d)
		} else if !slices.Contains(p.unshard, db) {
			byPrimary := make([]int64, len(rooms))
			for slot, bytes := range d.Bytes {
				r := rooms[t.Owners[slot]]
				byPrimary[t.Owners[slot]] += bytes
				r.Largest = r.Largest.Max(d.largest[slot])
			}
			for i, bytes := range byPrimary {
				rooms[i].add(db, d, bytes, d.savingsAt(func(slot int) bool { return t.Owners[slot] == i }))
			}
		}
	}
	return rooms
}

// weigh measures the keys that a primary has. If it may not, it goes by their numbers and says so.
func (p *Plan) weigh(r *room) error {
	written := func(db int) bool { return p.o.FlushAll || p.from.Databases[db] != nil }
	err := r.Weigh(p.t.ctx, p.t.Login.Open, p.o.Leftover, func(db int, key []byte) bool {
		if p.o.Overwrites == nil || p.o.Flush {
			return written(db)
		}
		if p.o.Leftover != nil && p.o.Leftover(db, key) {
			return true
		}
		same := p.o.Overwrites(db, key)
		if d := p.from.Databases[db]; same && d != nil && p.keeps(db) { // the key stays, and that of the source is left out
			r.Added = max(r.Added-d.sizeAt(r.compression)/max(d.Keys, 1), 0)
			return false
		}
		return same
	})
	if err == nil && len(r.Keys) == 0 && r.Freed > 0 { // all keys go, and MEMORY USAGE only samples large ones
		r.Freed = max(r.Freed, datasetSize(p.t.InfoOf(r.Node.Addr)))
	}
	if old := min(r.LargestFreed, r.Largest.Memory, p.o.InPlace); old > LargeKey {
		r.Freed -= old
		r.Unmovable += old
	}
	if client.Refused(err) || errors.Is(err, balance.ErrRefused) {
		note(&p.Warnings, "the room at %s is only guessed from its numbers of keys: %v", r.Node.Addr, err)
		if r.Guess(written); !p.o.Flush {
			r.Freed = min(r.Freed, r.Added)
		}
		return nil
	}
	return err
}

func datasetSize(info map[string]string) int64 {
	return client.Number(info, "used_memory_dataset") + client.Number(info, "disk_used_bytes")
}

// judge decides about a primary that gets close to its limit.
func (p *Plan) judge(r *room) error {
	p.tight = true
	addr, short := r.Node.Addr, r.Shortage()
	excess := short.Excess - r.indexes/2 // a rebuilt index may be smaller than one that has seen many changes
	victims := r.victims()
	lends, evicts := r.lent || p.canLend(r), evictsAny(r, victims)
	if len(r.Keys) == 0 && (lends || evicts || !p.o.Flush) { // the data of a full server fits into its like
		p.needsLoan = p.needsLoan || (p.o.Flush && excess > 0 && !evicts && !p.o.AssumeRoom)
		excess -= overshoot(r.Limit)
	}
	if short.Fatal != nil && !p.o.AssumeRoom {
		return fmt.Errorf("%w. If you know that the data fits, add --assume-room", short.Fatal)
	} else if short.Fatal != nil {
		note(&p.Warnings, "%v. --assume-room has overruled this estimate", short.Fatal)
	}

	facts := fmt.Sprintf("%s would get about %s of data", addr, terminal.Size(r.Added))
	if kept := r.Node.DataSize() - r.Freed; kept > r.Limit/10 {
		facts += " beside the " + terminal.Size(kept) + " that it keeps using"
	}
	limit := balance.DescribeLimit(r.Node, r.Limit)
	overruled := false
	if excess > short.Evictable && p.o.AssumeRoom {
		overruled = true
	} else if excess > short.Evictable {
		if setting, saved := r.compressionAdvice(excess - short.Evictable); setting != "" {
			short.Limit += ", or switch " + setting + " on, which would save about " + terminal.Size(saved)
		}
		return fmt.Errorf("%s; raise its %s. If you know that the data fits, add --assume-room", facts, short.Limit)
	}
	for _, db := range victims {
		kept := p.keeps(db) && r.Keys[db].All > 0
		if short.Excess > 0 && (kept || p.protects(db)) {
			if p.o.AssumeRoom {
				overruled = true
				continue
			}
			return fmt.Errorf("%s, and would evict keys of database %d; raise its %s", facts, db, short.Limit)
		}
	}
	if overruled {
		note(&p.Warnings, "%s, which is too much for its %s. --assume-room has overruled this estimate", facts, short.Limit)
	}

	switch {
	case r.lent || short.Excess+r.Limit/5 < short.Evictable || evicts:
	case lends:
		p.lent = append(p.lent, loan{addr, r.Limit})
		note(&p.Warnings, "%s, and will be about full. Its %s is raised by %s until the keys are written", facts, limit, terminal.Size(spare(r.Limit)))
	default:
		note(&p.Warnings, "%s, and may refuse the last keys at its %s", facts, limit)
	}
	if len(victims) > 0 {
		note(&p.Warnings, "%s, and may evict keys from %s to stay within its %s", facts, balance.NameDatabases(victims, r.Policy), limit)
	}
	for _, db := range victims {
		p.victims[db] = p.victims[db] || r.Added > r.Limit/2 && r.Added > 4*short.Evictable
	}
	return nil
}

// victims returns the databases from which a primary can evict, once it has the data.
func (r *room) victims() []int {
	victims := r.Shortage().Databases
	for db, size := range r.arriving {
		if size.Evictable(r.Policy(db)) > 0 && !slices.Contains(victims, db) {
			victims = append(victims, db)
		}
	}
	slices.Sort(victims)
	return victims
}

// evictsAny reports whether a primary can evict any of most of the keys that it gets, and so never refuses one.
func evictsAny(r *room, victims []int) bool {
	var bytes int64
	for _, db := range victims {
		if !r.Policy(db).Volatile() {
			bytes += r.arriving[db].All
		}
	}
	return bytes > r.Added/2
}

// Victims returns the databases of which the plan has said that they may lose keys by eviction.
func (p *Plan) Victims() []int { return slices.Sorted(maps.Keys(p.victims)) }

// MayLose reports whether the transfer counts as complete although a database has lost some keys by eviction.
// That is so only for an unprotected one that fills a primary which has little else to evict.
func (p *Plan) MayLose(db int) bool { return p.victims[db] && !p.protects(db) }

func (p *Plan) keeps(db int) bool { return p.o.Keeps != nil && p.o.Keeps(db) }

func (p Primary) node() *health.Node { return health.NodeOf(p.Addr, p.Info) }
