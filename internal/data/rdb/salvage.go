package rdb

import (
	"bytes"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"slices"
	"unicode"
	"unicode/utf8"

	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/data/store"
)

// Salvage writes the readable keys and function libraries of the RDB in data to dst, as a valid RDB.
// It tells out what it leaves out, and returns the numbers of keys and libraries written.
//
// Records have neither marks nor checksums of their own. After damage, Salvage therefore looks for
// an offset from which several records in a row can be read. Damage often reads as a record or two
// before it causes an error, and so do the bytes before the next true record. So the records on both
// sides are left out too. Changed bytes that leave a record well formed cannot be found.
func Salvage(dst io.Writer, data []byte, types *store.Types, out io.Writer) (keys, libraries int, err error) {
	heap, err := mem.New(mem.Options{Shards: 1, SmallPages: true, Unwatched: true})
	if err != nil {
		return 0, 0, err
	}
	defer heap.Close()
	s := &salvager{data: data, out: out, store: store.New(heap, types, 1), seen: map[uint64]struct{}{}, seed: maphash.MakeSeed(), writtenDB: -1}
	defer s.store.Close()
	s.builder.Limits = store.DefaultLimits()
	_, damage := Check(bytes.NewReader(data), types, "", 0, io.Discard)
	s.sound = damage == nil
	if err := s.header(); err != nil {
		return 0, 0, err
	}
	version := max(s.r.version, DefaultVersion)
	if version == templateVersion { // no templates are written
		version--
	}
	s.w = NewWriter(dst, WriterOptions{Version: version, Checksum: true})
	if s.run(); errors.Is(damage, ErrChecksum) {
		s.say(len(data), "The checksum is wrong: some of the names and values that were kept may be changed")
	}
	return s.keys, s.libraries, s.w.Close()
}

const (
	// How many records in a row show that an offset is the start of one.
	salvageRun = 8
	// How many records on each side of damage may be left out.
	maxDoubtful = 4
	// How far into a candidate record a true one is looked for. Most false ones have 14-bit lengths.
	maxSwallowed = 64 << 10
)

type salvager struct {
	data    []byte
	sound   bool // the file has no damage that a reader notices
	out     io.Writer
	r       Reader
	w       *Writer
	store   *store.Store
	builder Builder
	seed    maphash.Seed
	seen    map[uint64]struct{} // hashes of the databases and names that were written

	db, writtenDB   int
	keys, libraries int
}

// salvaged is a key or a library with the opcodes before it, or the end of the file.
type salvaged struct {
	bodyAt   int // the offset of the value
	from, to int
	event    Event
	key      Key // with its own copy of the name
	typ      Type
	body     []byte // or the source of a library
	db       int    // that the record selects; -1: none
	sized    bool   // the sizes of db follow, which damage hardly imitates
	indexes  string // the AUX field with the search indexes
	created  []byte // the AUX field ctime
	module   string // of auxiliary data
}

func (s *salvager) say(offset int, format string, args ...any) {
	fmt.Fprintf(s.out, "[offset %d] %s\n", offset, fmt.Sprintf(format, args...))
}

func (s *salvager) header() error {
	s.r.DropKeyMeta, s.r.s.types = true, s.store.Types
	s.r.s.resetBytes(s.data)
	s.r.header()
	if err := s.r.s.err; errors.Is(err, ErrVersion) {
		return err
	} else if err != nil {
		s.say(0, "The header is damaged; assuming the newest version of the format")
		s.r.version, s.r.s.valkey = MaxVersion, false
		s.r.s.allowTemplates(MaxVersion)
	}
	return nil
}

func (s *salvager) run() {
	var pending []salvaged // read, but not followed by enough records yet
	for at := min(HeaderLen, len(s.data)); ; {
		rec, err := s.read(at)
		if err == nil {
			if pending, at = append(pending, rec), rec.to; rec.event == EventEnd {
				break
			} else if len(pending) > maxDoubtful {
				s.keep(pending[0])
				pending = slices.Delete(pending, 0, 1)
			}
			continue
		}
		s.say(at, "Damage: %v", errors.Unwrap(err))
		good := max(len(pending)-1, 0)
		if i := slices.IndexFunc(pending, salvaged.isOdd); i >= 0 {
			good = max(i-1, 0)
		}
		from := at
		if good < len(pending) {
			from = pending[good].from
		}
		next, found := s.resume(from, at)
		if hasEnd := len(s.data) > 8 && s.data[len(s.data)-1-8] == opEOF; !found && !hasEnd && errors.Is(err, io.ErrUnexpectedEOF) {
			s.say(at, "The file ends early; any keys after this offset are lost")
			break
		}
		for i, rec := range pending {
			if i < good {
				s.keep(rec)
			} else {
				s.doubt(rec)
			}
		}
		if pending = pending[:0]; !found {
			s.say(at, "Nothing more can be read")
			break
		}
		at = s.skipDoubtful(next)
		s.say(at, "Continuing in database %d; the damage may have hidden a change of the database", s.db)
	}
	for _, rec := range pending {
		s.keep(rec)
	}
}

func (s *salvager) seek(at int) *source {
	src := &s.r.s
	src.r, src.err, s.r.open, s.r.ended = at, nil, false, false
	return src
}

// read reads the record at an offset. It checks only the framing of the value.
func (s *salvager) read(at int) (rec salvaged, err error) {
	r, src := &s.r, s.seek(at)
	rec = salvaged{from: at, db: -1}
	for last := EventEnd; ; last = rec.event {
		if src.r < len(s.data) && s.data[src.r] == opEOF {
			if rec.event, rec.to = EventEnd, len(s.data); !s.sound && len(s.data)-src.r > 1+8 {
				src.corrupt("an end mark inside the file")
			}
			return rec, src.err
		}
		if rec.event, err = r.Next(); err != nil {
			return rec, err
		}
		switch rec.event {
		case EventDB:
			rec.db, rec.sized = r.DB(), false
		case EventSizes:
			rec.sized = last == EventDB
		case EventAux:
			if name, value := r.Aux(); string(name) == "ctime" {
				rec.created = bytes.Clone(value)
			} else if string(name) == IndexesAux {
				rec.indexes = string(value)
			}
		case EventModuleAux:
			rec.module = r.Module()
		case EventFunction:
			if rec.body, rec.to = bytes.Clone(r.Function()), src.r; !IsLibrary(rec.body) {
				src.corrupt("a function library that does not begin with its name")
			}
			return rec, src.err
		case EventKey:
			rec.key, rec.typ, rec.bodyAt = r.key, r.value.typ, src.r
			rec.key.Name = bytes.Clone(r.key.Name)
			if rec.body, err = r.Body(); err == nil && !s.sound && len(rec.key.Name) == 0 && len(rec.body) <= 1 {
				src.corrupt("zeros in the place of a key")
			}
			rec.to = src.r
			return rec, src.err
		}
	}
}

// isOdd reports whether a record has a name that is more likely to be damage than to be chosen.
func (rec salvaged) isOdd() bool {
	name := rec.key.Name
	return rec.event == EventKey && (len(name) == 0 || !utf8.Valid(name) || bytes.ContainsFunc(name, unicode.IsControl))
}

// resume returns the first offset after from at which a run of records begins that passes the
// damage. A run whose first record lies inside that one's counts instead, because a false record can span true ones.
func (s *salvager) resume(from, damage int) (next int, found bool) {
	for at, limit, end := from+1, len(s.data), len(s.data)+1; at < limit; at++ {
		if b := s.data[at]; !s.r.s.isOpcode(b) && s.r.s.info(s.r.s.typeOf(b)).name == "" || b == 0 && !s.sound && bytes.HasPrefix(s.data[at:], []byte{0, 0, 0}) {
			continue
		}
		first, err := s.read(at)
		rec := first
		for n := 1; n < salvageRun && err == nil && rec.event != EventEnd; n++ {
			rec, err = s.read(rec.to)
		}
		if err == nil && rec.to > damage && first.event != EventEnd && first.to < end {
			next, found, limit, end = at, true, min(first.to, at+maxSwallowed), first.to
		}
	}
	return next, found
}

// skipDoubtful leaves out the first records of a run, and returns the offset after them. The first
// true record is among them, because a false one may have taken its expiry.
func (s *salvager) skipDoubtful(at int) int {
	doubtful := true
	for range maxDoubtful {
		rec, err := s.read(at)
		afterExpiry := rec.key.ExpireAtMs == 0 && s.data[max(at-1-8, 0)] == opExpireMs
		if err != nil || rec.event == EventEnd || !doubtful && !afterExpiry && !rec.isOdd() {
			break
		}
		s.doubt(rec)
		at, doubtful = rec.to, rec.isOdd()
	}
	return at
}

func (s *salvager) doubt(rec salvaged) {
	if rec.sized {
		s.db = rec.db
	}
	if rec.event == EventKey {
		s.say(rec.from, "Left out the key %q, which is next to the damage", clip(rec.key.Name))
	} else {
		s.say(rec.from, "Left out a function library, which is next to the damage")
	}
}

// keep writes a record, unless a server would refuse it.
func (s *salvager) keep(rec salvaged) {
	if rec.db >= 0 {
		s.db = rec.db
	}
	if rec.created != nil { // other fields, such as the replication offset, do not hold for a part of the keys
		s.w.Aux("ctime", string(rec.created))
	}
	if rec.indexes != "" {
		s.w.Aux(IndexesAux, rec.indexes)
	}
	if rec.module != "" {
		s.say(rec.from, "Left out auxiliary data of the module type %s", rec.module)
	}
	if rec.event == EventFunction {
		s.w.Function(rec.body)
		s.libraries++
	}
	if rec.event != EventKey {
		return
	}
	src := &source{types: s.store.Types} // the body of a hash with a template is not that in the file
	src.resetBytes(rec.body)
	src.base, src.valkey = int64(rec.bodyAt), s.r.s.valkey
	s.r.value.open(src, rec.typ)
	err := s.builder.Build(&s.r.value, s.store, 0)
	s.builder.Drop()
	id := maphash.Bytes(s.seed, rec.key.Name) + uint64(s.db)
	if _, twice := s.seen[id]; twice {
		err = errors.New("it occurs twice")
	}
	if err != nil && !errors.Is(err, ErrModule) {
		s.say(rec.from, "Left out the key %q: %v", clip(rec.key.Name), err)
		return
	}
	if s.writtenDB != s.db {
		s.writtenDB = s.db
		s.w.Write(AppendSelectDB(nil, s.db))
	}
	s.w.Key(&rec.key, rec.typ, rec.body) // Close returns the first error
	s.seen[id] = struct{}{}
	s.keys++
}
