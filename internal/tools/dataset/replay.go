package dataset

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"hash/maphash"
	"log/slog"
	"math/bits"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clientcmd"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/search/indexdefs"
	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/types"
)

// replay applies a part's changes. Key names are hashed into buckets. Buckets whose keys meet in a
// command are joined, and each set of joined buckets belongs to one group. A group's keys and
// commands are replayed together, so memory is that of the largest group. A group that is still
// large overflows into a file.
type replay struct {
	p        *Part
	table    *command.Table
	limits   *command.Limits
	splitter archive.Splitter
	seed     maphash.Seed
	parents  []uint32 // a union-find forest; 0: no command names a key of the bucket
	single   bool     // a command depends on keys that it does not name, so there is only one group
	maxDB    int
	pins     hashslot.Pins // of the snapshot
	gathered hashslot.Pins // set since then, which may have moved keys of the snapshot
	// A rename also changes the time series that the key has rules with.
	renames, hasSeries bool

	// The buckets that are not 0 in parents, which is dropped after run. coarse has them folded into
	// fewer bits, which stay in the processor's cache.
	nTouched        int
	touched, coarse bitset

	// What commands on whole databases have done to the other keys.
	flushed bool
	origin  map[int]int // the database of the snapshot that a database has now; -1: none

	spool            spool
	changes, results list
}

const (
	buckets    = 1 << 22
	groupBytes = 16 << 20 // of snapshot and changes
	maxGroups  = 4096
	groupChunk = 8 << 10
	chunk      = 256 << 10
)

// setRevision is the name of an entry in a list of commands. Its argument is the command.Revision of those that follow.
const setRevision = "revision"

func newTable() *command.Table {
	return command.NewTable(engine.Specs(), clientcmd.Specs(), types.Specs())
}

// Commands is the set of commands that a replay knows. Any goroutine may use it.
type Commands struct{ table *command.Table }

// NewCommands returns the set.
func NewCommands() *Commands { return &Commands{newTable()} }

// Has reports whether a command that is not quiet is in the set. The replay carries out some without its engine.
func (c *Commands) Has(argv [][]byte) bool {
	return c.table.Written(argv) != nil || archive.Is(argv[0], "function") || archive.Is(argv[0], "trimslots") || archive.IsFlushSlot(argv) ||
		indexdefs.IsCommand(argv[0])
}

// newReplay reads a part's changes. It returns nil if there are none.
func newReplay(ctx context.Context, p *Part) (*replay, error) {
	r := &replay{p: p, table: newTable(), seed: maphash.MakeSeed(), origin: map[int]int{}}
	db, revision := p.db, command.LatestRevision
	err := p.changes(ctx, func(unit []byte) error {
		return r.splitter.Commands(unit, func(argv [][]byte, raw []byte) error {
			if archive.Is(argv[0], "select") && len(argv) == 2 {
				db = number(argv[1])
			}
			// Transactions arrive whole, and nobody watches the replay.
			if archive.IsQuiet(argv) || archive.Is(argv[0], "multi") || archive.Is(argv[0], "exec") {
				return nil
			}
			if archive.IsFlushSlot(argv) {
				argv = [][]byte{[]byte("TRIMSLOTS"), []byte("RANGES"), []byte("1"), argv[2], argv[2]}
				raw = resp.AppendCommand(nil, argv...)
			}
			if r.parents == nil {
				r.parents = make([]uint32, buckets)
			}
			if err := r.study(db, argv); err != nil {
				return err
			}
			if p.revision > command.LatestRevision {
				return fmt.Errorf("the commands have revision %d, and this release knows those up to %d: use the release of their server", p.revision, command.LatestRevision)
			} else if revision != p.revision {
				revision = p.revision
				r.changes.tail = resp.AppendCommandStrings(r.changes.tail, setRevision, strconv.Itoa(int(revision)))
			}
			return r.add(&r.changes, db, raw, chunk)
		})
	})
	if err != nil || r.parents == nil {
		r.spool.close()
		return nil, err
	}
	r.limits = p.limits()
	r.touched, r.coarse = make(bitset, buckets/64), make(bitset, min(1<<bits.Len(uint(r.nTouched/4)), buckets/64))
	for b, parent := range r.parents {
		if parent != 0 {
			r.touched.add(uint32(b))
			r.coarse.add(uint32(b))
		}
	}
	return r, nil
}

// bitset is a set of numbers modulo its size, which is a power of two.
type bitset []uint64

func (s bitset) add(n uint32)      { s[int(n/64)&(len(s)-1)] |= 1 << (n % 64) }
func (s bitset) has(n uint32) bool { return s[int(n/64)&(len(s)-1)]&(1<<(n%64)) != 0 }

func number(word []byte) int {
	n, _ := strconv.Atoi(string(word))
	return max(n, 0)
}

// add appends a command for a database to a list.
func (r *replay) add(l *list, db int, raw []byte, size int) error {
	if r.maxDB = max(r.maxDB, db); l.db != db {
		l.tail, l.db = resp.AppendSelect(l.tail, db), db
	}
	l.tail = append(l.tail, raw...)
	return r.spool.spill(l, size)
}

func (r *replay) bucket(name []byte) uint32 {
	return max(uint32(maphash.Bytes(r.seed, name)%buckets), 1)
}

func (r *replay) root(b uint32) uint32 {
	if r.parents[b] == 0 {
		r.parents[b] = b
		r.nTouched++
	}
	for r.parents[b] != b {
		r.parents[b] = r.parents[r.parents[b]]
		b = r.parents[b]
	}
	return b
}

// stride returns the number of arguments for each key of a command that can be split by key, else 0.
func stride(name []byte) int {
	switch {
	case archive.Is(name, "del"), archive.Is(name, "unlink"):
		return 1
	case archive.Is(name, "mset"):
		return 2
	}
	return 0
}

// study notes the keys that a command names, and what it does to all others.
func (r *replay) study(db int, argv [][]byte) error {
	is := func(name string) bool { return archive.Is(argv[0], name) }
	switch {
	case is("function"), indexdefs.IsCommand(argv[0]):
		return nil
	case is("trimslots"): // Redis deletes the keys of moved slots with it
		r.single = true
		return nil
	case is("pindb") && len(argv) == 3:
		r.maxDB = max(r.maxDB, number(argv[1]))
		if r.gathered == nil {
			r.gathered = hashslot.Pins{}
		}
		r.gathered[number(argv[1])] = uint16(number(argv[2]))
		if archive.Is(argv[2], "-1") {
			delete(r.gathered, number(argv[1]))
		}
	case is("flushall"):
		r.flushed = true
	case is("flushdb"):
		r.origin[db] = -1
	case is("swapdb") && len(argv) == 3:
		a, b := number(argv[1]), number(argv[2])
		r.origin[a], r.origin[b] = r.originOf(b), r.originOf(a)
		r.maxDB = max(r.maxDB, a, b)
	case is("move") && len(argv) >= 3:
		r.maxDB = max(r.maxDB, number(argv[2]))
	case is("copy") || is("sort"):
		for i := 2; i+1 < len(argv); i++ {
			if is("copy") && i > 2 && archive.Is(argv[i], "db") {
				r.maxDB = max(r.maxDB, number(argv[i+1]))
			}
			r.single = r.single || is("sort") && (archive.Is(argv[i], "by") || archive.Is(argv[i], "get"))
		}
	}
	spec := r.table.Written(argv)
	if spec == nil {
		return fmt.Errorf("the command %.40q cannot be replayed; load the files into a server that knows it, and back that up", argv[0])
	}
	switch {
	case is("rename"), is("renamenx"):
		r.renames = true
	case spec.Flags&command.Linked != 0: // the rules of a time series write to other keys
		r.single = true
	case (is("restore") || is("restore-asking")) && len(argv) > 3 && len(argv[3]) > 0:
		r.hasSeries = r.hasSeries || isSeries(rdb.Type(argv[3][0]), argv[3][1:])
	}
	var first uint32
	spec.EachKey(argv, func(arg int, _ command.KeyFlags) {
		if b := r.root(r.bucket(argv[arg])); first == 0 {
			first = b
		} else if stride(argv[0]) == 0 {
			r.parents[b] = first
		}
	})
	return nil
}

func isSeries(t rdb.Type, body []byte) bool { return rdb.ModuleType(t, body) == "TSDB-TYPE" }

func (r *replay) originOf(db int) int {
	if from, ok := r.origin[db]; ok {
		return from
	}
	return db
}

// unchanged passes on a key of the snapshot that no command names, in the database that it is in now.
func (r *replay) unchanged(k *Key, use func(*Key) error) error {
	if r.flushed {
		return nil
	}
	if r.originOf(k.DB) == k.DB {
		return use(r.place(k))
	}
	for db, from := range r.origin {
		if from == k.DB {
			k.DB = db
			return use(r.place(k))
		}
	}
	return nil
}

// place gives a key of the snapshot its new slot, if its database was unsharded later.
func (r *replay) place(k *Key) *Key {
	if slot, ok := r.gathered[k.DB]; ok {
		k.Slot, k.Unsharded = slot, true
	}
	return k
}

func (r *replay) named(name []byte) bool {
	b := r.bucket(name)
	return r.single || r.coarse.has(b) && r.touched.has(b)
}

// run replays the changes and keeps the results. It passes every resulting key to count.
func (r *replay) run(ctx context.Context, count func(*Key) error) error {
	if r.renames && !r.single {
		err := r.p.readSnapshot(ctx, false, func(k *Key) error {
			r.hasSeries = r.hasSeries || isSeries(k.Type, k.Body)
			return nil
		})
		if r.single = r.hasSeries; err != nil {
			return err
		}
	}
	groups := make([]list, min(1+(r.p.snapshotSize+r.spool.size)/groupBytes, maxGroups))
	if r.single {
		groups = groups[:1]
	}
	groupOf := func(name []byte) *list { return &groups[int(r.root(r.bucket(name)))%len(groups)] }
	var cmd, payload []byte
	err := r.p.readSnapshot(ctx, true, func(k *Key) error {
		if !r.named(k.Name) {
			return r.unchanged(k, count)
		}
		payload = rdb.AppendPayload(payload[:0], k.Type, k.Body)
		cmd = resp.AppendCommand(cmd[:0], []byte("RESTORE"), k.Name, strconv.AppendInt(nil, k.ExpireAtMs, 10), payload, []byte("ABSTTL"))
		if k.NoEvict {
			cmd = resp.AppendCommand(cmd, rdb.NoEvictCommand(k.Name)...)
		}
		return r.add(groupOf(k.Name), k.DB, cmd, groupChunk)
	})
	if err != nil {
		return err
	}
	r.pins = r.p.Pins
	for db := range r.pins {
		r.maxDB = max(r.maxDB, db)
	}
	db := 0
	distribute := func(argv [][]byte, raw []byte) (err error) {
		if archive.Is(argv[0], "select") {
			db = number(argv[1])
			return nil
		} else if archive.Is(argv[0], "function") {
			return r.p.applyFunction(argv)
		} else if r.p.followIndexes(db, argv) {
			return nil
		} else if len(groups) == 1 {
			return r.add(&groups[0], db, raw, chunk)
		} else if n := stride(argv[0]); n > 0 {
			for args := argv[1:]; len(args) >= n && err == nil; args = args[n:] {
				cmd = resp.AppendCommand(cmd[:0], append(argv[:1:1], args[:n]...)...)
				err = r.add(groupOf(args[0]), db, cmd, groupChunk)
			}
			return err
		}
		var group *list
		if !archive.Is(argv[0], setRevision) {
			r.table.Written(argv).EachKey(argv, func(arg int, _ command.KeyFlags) { group = groupOf(argv[arg]) })
		}
		if group != nil {
			return r.add(group, db, raw, groupChunk)
		}
		for i := 0; i < len(groups) && err == nil; i++ {
			err = r.add(&groups[i], db, raw, groupChunk)
		}
		return err
	}
	err = r.spool.read(&r.changes, func(p []byte) error { return r.splitter.Commands(p, distribute) })
	for i := 0; i < len(groups) && err == nil; i++ {
		err = r.runGroup(ctx, &groups[i], count)
	}
	r.parents, r.changes, r.spool.buf = nil, list{}, nil
	return err
}

// runGroup runs commands as a replica does, so that nothing expires.
func (r *replay) runGroup(ctx context.Context, group *list, count func(*Key) error) (err error) {
	heap, err := newOverflowHeap()
	if err != nil {
		return err
	}
	defer heap.close()
	st := store.New(heap.Heap, types.Table(), r.maxDB+1)
	defer st.Close()
	st.Reserve(r.maxDB + 1)
	for db, slot := range r.pins {
		st.SetPin(db, int(slot))
	}
	env := &command.Env{Valkey: r.limits.Valkey}
	env.SetLimits(r.limits)
	e := engine.New(engine.Options{Store: st, Env: env, Log: slog.New(slog.DiscardHandler)})
	e.SetTable(newTable())
	e.Gates.Set(gate.Loading, true)
	s := e.OpenPrimary("backup", func() {})
	defer s.Close()
	var failure error
	s.Client.Link.OnFailure = func(f *clients.Failure) bool {
		if f.Name != "trimslots" {
			failure = fmt.Errorf("%s cannot be replayed: %s", strings.ToUpper(f.Name), f.Text)
		}
		return failure == nil
	}
	err = r.spool.read(group, func(p []byte) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		return r.splitter.Commands(p, func(argv [][]byte, raw []byte) error {
			if heap.diskFull.Load() {
				return errDiskFull
			} else if archive.Is(argv[0], setRevision) {
				s.SetRevision(command.Revision(number(argv[1])))
			} else if archive.Is(argv[0], "trimslots") {
				for i := 3; i+1 < len(argv); i += 2 {
					for slot := number(argv[i]); slot <= min(number(argv[i+1]), hashslot.Count-1); slot++ {
						e.DropSlot(uint16(slot))
					}
				}
			} else if _, err := s.Replay(raw, func([][]byte, int) {}); failure == nil {
				failure = err
			}
			return failure
		})
	})
	if err != nil {
		return err
	}
	if heap.unbounded != nil && heap.Taken() > residentBytes {
		r.p.warn("the changes were replayed in memory: " + heap.unbounded.Error())
	}
	st.LockGlobal()
	defer st.UnlockGlobal()
	r.p.Pins = st.Pins()
	var k Key
	format := store.EncodeOptions{Valkey: env.Valkey}
	for db := range st.DBs() {
		st.DB(db).EachKey(func(o *store.Obj) bool {
			k = Key{Name: o.Key(), Slot: o.Slot(), DB: db, ExpireAtMs: o.ExpireAt(), Type: rdb.TypeOf(o, format),
				Body: rdb.AppendBody(k.Body[:0], o, format), Unsharded: st.DB(db).Pin() != store.NoPin, NoEvict: o.NoEvict()}
			if err = count(&k); err == nil && !r.p.once && r.p.wants(&k) {
				r.results.tail = appendKey(r.results.tail, &k)
				err = r.spool.spill(&r.results, chunk)
			}
			return err == nil
		})
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}

// appendKey appends six numbers of eight bytes, then the name and the body.
func appendKey(dst []byte, k *Key) []byte {
	for _, n := range [...]int64{int64(k.DB), k.ExpireAtMs, int64(k.Type), int64(len(k.Name)), int64(len(k.Body)), command.BoolInt(k.NoEvict)} {
		dst = binary.LittleEndian.AppendUint64(dst, uint64(n))
	}
	return append(append(dst, k.Name...), k.Body...)
}

// each passes on the keys after run.
func (r *replay) each(ctx context.Context, use func(*Key) error) error {
	err := r.p.readSnapshot(ctx, false, func(k *Key) error {
		if r.named(k.Name) {
			return nil
		}
		return r.unchanged(k, use)
	})
	if err != nil {
		return err
	}
	return r.spool.read(&r.results, func(p []byte) error {
		for len(p) > 0 {
			n := func(i int) int { return int(binary.LittleEndian.Uint64(p[8*i:])) }
			name, end := p[48:48+n(3)], 48+n(3)+n(4)
			_, unsharded := r.p.Pins[n(0)]
			if err := use(&Key{name, r.p.Pins.Slot(n(0), name), n(0), int64(n(1)), rdb.Type(n(2)), p[48+n(3) : end], unsharded, n(5) != 0}); err != nil {
				return err
			}
			p = p[end:]
		}
		return ctx.Err()
	})
}

func (p *Part) lose(text string) {
	if !slices.Contains(p.Losses, text) {
		p.Losses = append(p.Losses, text)
	}
}

func (p *Part) warn(text string) {
	if !slices.Contains(p.Warnings, text) {
		p.Warnings = append(p.Warnings, text)
	}
}

// addFunction keeps a library under the name in its first line: #!lua name=library.
func (p *Part) addFunction(source []byte) {
	line, _, _ := bytes.Cut(source, []byte("\n"))
	words, _ := resp.SplitWords(line)
	for _, word := range words {
		if len(word) > 5 && archive.Is(word[:5], "name=") {
			p.Functions[string(word[5:])] = bytes.Clone(source)
		}
	}
}

func (p *Part) applyFunction(argv [][]byte) error {
	switch is := func(sub string, args int) bool { return len(argv) >= args && archive.Is(argv[1], sub) }; {
	case is("load", 3):
		p.addFunction(argv[len(argv)-1])
	case is("delete", 3):
		delete(p.Functions, string(argv[2]))
	case is("flush", 2):
		clear(p.Functions)
	case is("restore", 3):
		if len(argv) > 3 && archive.Is(argv[3], "flush") {
			clear(p.Functions)
		}
		return rdb.EachFunction(argv[2], func(source []byte) error {
			p.addFunction(source)
			return nil
		})
	}
	return nil
}
