// Package dataset reads the keys that a backup, an RDB file or an append-only folder holds at some
// time, without loading all of them into memory.
//
// Each part of a source is a snapshot and the commands that followed it. Keys that no command names
// come straight from the snapshot. The others are replayed in an engine of our own, a group at a
// time (replay.go). So a target receives only final values, whatever its shape, and expiry cannot
// interfere with the replay.
//
// Read dataset.go, sources.go, backup.go, flushes.go, whole.go, replay.go, spool.go, overflow.go.
// Different parts may be used by different goroutines.
package dataset

import (
	"context"
	"fmt"
	"io"

	"github.com/skeindb/skein/internal/base/glob"
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/search/indexdefs"
	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/types"
)

// Key is a key with its value in RDB form. Its bytes are borrowed.
type Key struct {
	Name       []byte
	Slot       uint16
	DB         int
	ExpireAtMs int64
	Type       rdb.Type
	Body       []byte
	Unsharded  bool // Slot is that of the whole database
	NoEvict    bool // BLESS protects it
}

// Part is a set of keys that can be read independently of others.
type Part struct {
	Name  string
	Slots archive.Slots
	// Time is the time of the data, or zero if that is unknown.
	Time archive.Time
	// Overrides says that the keys count before those of other parts, and are to be written last.
	Overrides bool
	// StaleFunctions says that other parts have the functions of a later time, so Functions and Indexes are to be ignored.
	StaleFunctions bool
	// Dialect is that of the server which wrote the data. Plain files do not record it; the caller
	// may set it before Prepare.
	Dialect string
	// Settings are those of that server, as AskSettings returns them. If they are nil, the caller may set them too.
	Settings map[string]string

	// Memory is what that server used while it had SnapshotKeys, by database.
	Memory       archive.Memory
	SnapshotKeys map[int]int64

	// Prepare sets these.
	Functions map[string][]byte // sources of libraries, by name
	Indexes   indexdefs.Set
	Warnings  []string
	Losses    []string      // indexes and data of modules that the source has, and that cannot be restored
	Pins      hashslot.Pins // the unsharded databases

	match        []byte
	plain, once  bool                                                       // the part is not of a backup; Scan reads it
	snapshot     func(ctx context.Context, use func(io.Reader) error) error // nil: none
	release      []func()                                                   // close the files
	changes      func(ctx context.Context, each func(units []byte) error) error
	db           int              // selected at the start of the changes
	revision     command.Revision // of the units that changes passes on at present
	snapshotSize int64
	replay       *replay

	// What CheckDisjoint needs of plain files.
	replID     string
	keysBySlot []int64
}

// Prepare reads everything that the part needs, so that damage is found before any key is used.
// Only keys that match the pattern count, unless it is "". They are shown to inspect.
func (p *Part) Prepare(ctx context.Context, pattern string, inspect func(*Key)) error {
	return p.read(ctx, pattern, func(k *Key) error {
		inspect(k)
		return nil
	})
}

// Scan is Prepare for a caller that does not need Each. It keeps no copies for a second reading.
func (p *Part) Scan(ctx context.Context, pattern string, use func(*Key) error) error {
	p.once = true
	return p.read(ctx, pattern, use)
}

func (p *Part) read(ctx context.Context, pattern string, use func(*Key) error) (err error) {
	p.match, p.Functions, p.Indexes, p.Pins = []byte(pattern), map[string][]byte{}, nil, nil
	if p.replay, err = newReplay(ctx, p); err != nil {
		return fmt.Errorf("%s: %w", p.Name, err)
	}
	if p.plain {
		p.keysBySlot = make([]int64, hashslot.Count)
	}
	count := func(k *Key) error {
		if p.plain {
			p.keysBySlot[k.Slot]++
		}
		if p.wants(k) {
			return use(k)
		}
		return nil
	}
	if p.replay == nil {
		err = p.readSnapshot(ctx, true, count)
	} else {
		err = p.replay.run(ctx, count)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", p.Name, err)
	}
	return nil
}

// Each calls use for every key of a prepared part.
func (p *Part) Each(ctx context.Context, use func(*Key) error) error {
	filtered := func(k *Key) error {
		if !p.wants(k) {
			return nil
		}
		if err := use(k); err != nil {
			return archive.Abort{Err: err}
		}
		return nil
	}
	if p.replay == nil {
		return p.readSnapshot(ctx, false, filtered)
	}
	return p.replay.each(ctx, filtered)
}

func (p *Part) close() {
	for _, release := range p.release {
		release()
	}
	if p.replay != nil {
		p.replay.spool.close()
	}
}

func (p *Part) wants(k *Key) bool {
	return p.Slots.Has(int(k.Slot)) && (len(p.match) == 0 || string(p.match) == "*" || glob.Match(p.match, k.Name, false))
}

// readSnapshot passes on all keys of the snapshot.
func (p *Part) readSnapshot(ctx context.Context, functions bool, use func(*Key) error) error {
	if p.snapshot == nil {
		return nil
	}
	return p.snapshot(ctx, func(src io.Reader) error {
		r := rdb.NewTypedReader(src, types.Table())
		var k Key
		for {
			event, err := r.Next()
			switch {
			case err != nil || event == rdb.EventEnd:
				return err
			case event == rdb.EventFunction && functions:
				p.addFunction(r.Function())
			case event == rdb.EventPin && functions:
				p.Pins = r.Pins()
			case event != rdb.EventKey && r.Indexes(event) != nil:
				if functions {
					p.loadIndexes(r.Indexes(event))
				}
			case event == rdb.EventModuleAux && !r.ModuleEmpty():
				p.lose("data of the module " + r.Module() + " outside of keys is not restored")
			case event == rdb.EventImport && p.plain: // a backup knows who owned the slots
				for _, span := range r.Import().Slots {
					p.Slots.Remove(int(span[0]), int(span[1]))
				}
			case event == rdb.EventKey:
				in := r.Key()
				k = Key{Name: in.Name, Slot: r.Pins().Slot(in.DB, in.Name), DB: in.DB, ExpireAtMs: in.ExpireAtMs, Type: r.Value().Type(), NoEvict: in.NoEvict}
				_, k.Unsharded = r.Pins()[in.DB]
				if k.Body, err = r.Body(); err == nil {
					err = use(&k)
				}
				if err != nil {
					return err
				}
			}
		}
	})
}
