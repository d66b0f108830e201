package rdb

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/data/compress"
	"github.com/skeindb/skein/internal/data/store"
)

// LoadOptions are the options of Load.
type LoadOptions struct {
	Limits store.Limits
	NowMs  int64
	// DropExpired leaves out keys that have expired, as a primary does with its own file.
	// A replica keeps them until its primary deletes them, and so does the base of a log.
	DropExpired bool
	// Dropped is called for each of those, by several goroutines at once. It must not keep
	// name. May be nil.
	Dropped func(db int, name []byte)
	// SkipModules leaves out what only a module can read: values, and data outside the
	// keys. Without it such data ends the load with ErrModuleData.
	SkipModules bool
	AnyVersion  bool // see Reader
	// Replace lets keys replace those that exist already. Without it an existing key is
	// an error.
	Replace bool
	// Function takes a function library, or a script (see IsLibrary). Its error ends the
	// load. If it is nil they are skipped (LoadStats.Functions counts the libraries).
	Function func(source []byte) error
	// Indexes takes the definitions of search indexes. Those that it refuses count as module data. May be nil.
	Indexes func(*Indexes) error
	// Aux is called for every AUX field, known or not.
	Aux func(name, value []byte)
	// Between is called now and then, without locks. Its error ends the load.
	Between func(s *LoadStats) error
	// KeyDelay is Delay.PerKey.
	KeyDelay func() time.Duration

	held int   // replaces maxHeld in tests
	room int64 // replaces bigRoom in tests
}

// LoadStats tells what was in a file.
type LoadStats struct {
	Keys      int          // put into the keyspace
	Expired   int          // left out because they had expired
	Empty     int          // left out because they had no elements
	EmptyKeys []string     // the names of the first of them
	Modules   int          // left out because only a module could read them
	Module    string       // type of one of them
	ModuleAux int          // pieces of data outside the keys, likewise
	AuxNames  []string     // what the first of them are
	Functions int          // libraries; without LoadOptions.Function they are left out
	Imports   []SlotImport // of slots whose keys are in the file but belong to another primary
	Recounted int          // streams with a wrong number of entries
	Bytes     int64        // consumed
	Version   int          // of the format
	Info      Info         // from AUX fields; Repl is nil unless id and offset were there
}

// LeftOut names, for the log, what the options made Load leave out. It returns "" if
// there was nothing of the kind.
func (s *LoadStats) LeftOut() string {
	var what []string
	if s.Modules > 0 {
		what = append(what, fmt.Sprintf("%d keys with module values (such as %s)", s.Modules, s.Module))
	}
	if s.ModuleAux > 0 {
		what = append(what, fmt.Sprintf("%d auxiliary module records (such as %s)", s.ModuleAux, strings.Join(s.AuxNames, ", ")))
	}
	if s.Functions > 0 {
		what = append(what, strconv.Itoa(s.Functions)+" function libraries")
	}
	return strings.Join(what, ", ")
}

// nameEmpty keeps the name of an empty key, if there are few yet.
func (s *LoadStats) nameEmpty(names ...string) {
	s.EmptyKeys = append(s.EmptyKeys, names[:min(len(names), 10-len(s.EmptyKeys))]...)
}

// Report logs, with warn, what was not loaded as it was in the file.
func (s *LoadStats) Report(warn func(msg string, args ...any)) {
	for _, name := range s.EmptyKeys {
		warn("skipping empty key: " + name)
	}
	if what := s.LeftOut(); what != "" {
		warn("The snapshot contains data that this server does not support. That data was skipped", "what", what)
	}
	if len(s.Imports) > 0 {
		warn("The snapshot was written during a slot import. It contains keys of those slots, which another primary may also have", "moves", len(s.Imports))
	}
	if s.Recounted > 0 {
		warn("Some streams in the snapshot had a wrong length. Their entries were recounted", "streams", s.Recounted)
	}
}

// ErrModuleData means that a file holds data that only a module can read. Dropping it
// silently would be worse, and servers without the module refuse such files too.
var ErrModuleData = errors.New("this server cannot load modules, and this one is not built in. Remove such keys on a server that has the module, " +
	"or set rdb-module-data to skip: the keys are then skipped, and lost for good at the next save")

// moduleRefused returns ErrModuleData for the data at an offset.
func moduleRefused(at int64, what, module string) error {
	return &FormatError{Offset: at, What: what, Err: fmt.Errorf("of module type %s: %w", module, ErrModuleData)}
}

func valueRefused(v *Value, k *Key) error {
	return moduleRefused(v.idAt, fmt.Sprintf("key %q of database %d: value", clip(k.Name), k.DB), moduleName(v.module))
}

// Progress receives the progress of loading one or more files.
type Progress struct {
	// At is called when so many bytes have been loaded. s is that of the RDB being read,
	// nil for commands. The error of At ends the load.
	At func(bytes int64, s *LoadStats) error
	// Done is called at the end. s is that of the RDB, nil if none was read to its end.
	Done func(s *LoadStats)
}

// The most keys and bytes between two calls of Between.
const (
	betweenKeys  = 512
	betweenBytes = 1 << 20
)

// Load reads one RDB from r, which must be new, into st. The caller's goroutine finds
// where the records are; others decode and store them (parallel.go), locking one slot at
// a time. The databases should be empty: a key that exists already is an error, and so is
// one that the file has twice. Load returns the first error of the file. Some keys then
// remain, even keys that come after the error; the caller deletes them.
func Load(r *Reader, st *store.Store, o *LoadOptions) (s LoadStats, err error) {
	s.Info.Repl = &ReplInfo{DB: -1, Offset: -1}
	r.AnyVersion, r.DropKeyMeta, r.s.types = o.AnyVersion, o.SkipModules, st.Types
	p := newPipeline(&r.s, st, o)
	carried := map[*compress.Compressor]bool{}
	defer func() {
		if werr := p.close(&s); werr != nil {
			err = werr // about an earlier record than the last one read
		}
		for c := range carried {
			c.EndCarried()
		}
		s.Bytes, s.Version = r.Offset(), r.Version()
		if s.Info.Repl.ID == "" || s.Info.Repl.Offset < 0 {
			s.Info.Repl = nil
		}
	}()
	own := recordLoader{st: st, o: o, b: Builder{Limits: o.Limits}, stats: &s}
	last := int64(0) // when Between was last called
	between := func() error {
		last = r.Offset()
		if st.Full() {
			return store.ErrFull
		}
		if o.Between == nil {
			return nil
		}
		at := s
		at.Bytes, at.Keys = r.Offset(), s.Keys+int(p.keys.Load())
		return o.Between(&at)
	}
	delay := Delay{PerKey: o.KeyDelay}
	var size announced
	for n := 0; ; {
		event, err := r.Next()
		if err != nil {
			return s, err
		}
		switch event {
		case EventEnd:
			return s, nil
		case EventAux:
			name, value := r.Aux()
			s.Info.set(name, value)
			if o.Aux != nil {
				o.Aux(name, value)
			}
			if string(name) == dictionaryAux {
				c := st.ImportDictionary(value)
				if c != nil {
					c.BeginCarried()
					carried[c] = true
				}
			}
			if string(name) == ScriptAux && o.Function != nil && !IsLibrary(value) {
				if err := o.Function(value); err != nil {
					return s, err
				}
			}
			fallthrough
		case EventModuleAux:
			if skipped, err := o.takeAux(r, event); err != nil {
				return s, err
			} else if skipped != "" {
				if s.ModuleAux++; len(s.AuxNames) < 10 {
					s.AuxNames = append(s.AuxNames, skipped)
				}
			}
		case EventDB:
			if !st.Reach(r.DB()) {
				return s, tooManyDBs(r, st.DBs())
			}
			size = announced{}
		case EventSizes:
			size = announced{db: st.DB(r.DB()), keys: r.keys, before: n}
		case EventPin:
			if err := loadPin(r, st); err != nil {
				return s, err
			}
		case EventImport:
			s.Imports = append(s.Imports, r.Import())
		case EventFunction:
			if o.Function == nil {
				s.Functions++
			} else if f := r.Function(); !IsLibrary(f) {
				return s, fmt.Errorf("rdb: offset %d: a function library that does not begin with its name", r.Offset())
			} else if err := o.Function(f); err != nil {
				return s, err
			}
		case EventKey, eventPassed:
			if size.db != nil && o.drops(r.Key().ExpireAtMs) {
				size.expired++
			}
			if event == EventKey {
				k := r.Key()
				if err := own.load(&r.s, r.Value(), k, st.DB(k.DB).SlotOf(k.Name), store.Hash(k.Name)); err != nil {
					return s, err
				}
			}
			if err := delay.Keys(1, between); err != nil {
				return s, err
			}
			if n++; n%betweenKeys != 0 && r.Offset()-last < betweenBytes {
				break
			}
			if p.failed.Load() {
				return s, nil // close returns the error
			}
			size.reserve(n)
			if err := between(); err != nil {
				return s, err
			}
		}
	}
}

// recordLoader stores records in the keyspace, for one goroutine.
type recordLoader struct {
	st    *store.Store
	o     *LoadOptions
	b     Builder
	stats *LoadStats
	obj   store.Obj // as a variable of load it would be allocated for each key
}

// load stores one key, whose value comes next in s.
func (l *recordLoader) load(s *source, v *Value, k *Key, slot uint16, hash uint64) error {
	o := l.o
	if s.scratch != nil {
		defer s.scratch.Free()
	}
	if o.drops(k.ExpireAtMs) {
		l.stats.Expired++
		if o.Dropped != nil {
			o.Dropped(k.DB, k.Name)
		}
		v.skip()
		return s.err
	}
	recounted := s.recounted
	err := l.b.Build(v, l.st, store.StripeOf(slot))
	if err == nil && !l.b.Claim(v, len(k.Name)+len(l.b.inline)) { // the record holds both
		l.b.Drop()
		err = store.ErrFull
	}
	l.stats.Recounted += s.recounted - recounted
	switch {
	case errors.Is(err, ErrEmpty):
		l.stats.Empty++
		l.stats.nameEmpty(string(clip(k.Name)))
		return nil
	case errors.Is(err, ErrModule):
		if !o.SkipModules {
			return valueRefused(v, k)
		}
		l.stats.Modules++
		l.stats.Module = moduleName(v.module)
		return nil
	case err != nil:
		return fmt.Errorf("key %q: %w", clip(k.Name), err)
	}
	second := uint32(o.NowMs / 1000)
	if file := l.st.Disk(); file != nil { // a value that stays in memory now may not move until the load is over
		file.AwaitBuffer()
	}
	l.st.Lock(slot)
	defer l.st.Unlock(slot)
	db := l.st.DB(k.DB)
	obj := &l.obj
	if db.Find(slot, hash, k.Name, obj) {
		if !o.Replace {
			l.b.Drop()
			return &FormatError{Offset: s.offset(), What: "key", Err: fmt.Errorf("%w: %q occurs twice", ErrCorrupt, clip(k.Name))}
		}
		db.Delete(obj)
	}
	l.b.Create(db, slot, hash, k.Name, k.ExpireAtMs, second, obj)
	obj.SetAccessFacts(second, k.IdleSec, k.Freq)
	obj.SetNoEvict(k.NoEvict)
	l.stats.Keys++
	return nil
}

// drops reports whether a key with this expiry is left out.
func (o *LoadOptions) drops(expireAtMs int64) bool {
	return o.DropExpired && expireAtMs != 0 && expireAtMs <= o.NowMs
}

// clip shortens a key for a message.
func clip(key []byte) []byte { return key[:min(len(key), 128)] }

// set records an AUX field.
func (i *Info) set(name, value []byte) {
	number := func() int64 {
		n, err := strconv.ParseInt(string(value), 10, 64)
		if err != nil {
			return -1
		}
		return n
	}
	switch string(bytes.ToLower(name)) {
	case "redis-ver", "valkey-ver":
		i.ServerVersion = string(value)
	case "ctime":
		i.CreatedSec = number()
	case "used-mem":
		i.UsedMemory = number()
	case "aof-base", "aof-preamble":
		i.AOFBase = number() == 1
	case "cluster-slot-states":
		i.SlotStates = string(value)
	case "skein-divided-slots":
		i.SlotDivisions = string(value)
	case "cluster-asm-task":
		i.SlotTask = string(value)
	case "skein-origin":
		i.Origin = string(value)
	case "skein-repl-source":
		i.Source = string(value)
	case "skein-repl-ancestors":
		i.Ancestors = string(value)
	case "skein-import-position":
		r := ReplInfo{Importing: true}
		if _, err := fmt.Sscan(string(value), &r.ID, &r.Offset, &r.DB, &r.Quiet); err == nil && len(r.ID) == 40 && r.Quiet >= 0 {
			*i.Repl = r
		}
	case "repl-stream-db":
		i.Repl.DB = int(number())
	case "repl-id":
		if len(value) == 40 {
			i.Repl.ID = string(value)
		}
	case "skein-repl-quiet":
		i.Repl.Quiet = max(number(), 0)
	case "repl-offset":
		i.Repl.Offset = number()
	}
}
