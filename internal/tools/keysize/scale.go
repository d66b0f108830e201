// Package keysize measures how much memory a key would take on a server, for the tools' estimates and checks for room.
package keysize

import (
	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/command/tunables"
	"github.com/skeindb/skein/internal/data/compress"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types"
)

// Scale measures the memory of a key by building it in a store that is otherwise empty. One goroutine at a time may use it.
type Scale struct {
	// Unpacked measures hashes for a server that neither packs them nor shares their names.
	Unpacked bool

	heap   *mem.Heap
	store  *store.Store
	values rdb.Payloads

	passing int64 // see Passing
	obj     store.Obj

	text      []byte // see Compressible
	isString  bool
	unmovable int64
}

// NewScale returns a scale for a server with these settings. Those that Skein does not accept keep their defaults.
func NewScale(settings map[string]string) (*Scale, error) {
	heap, err := mem.New(mem.Options{Shards: 1, SmallPages: true, Unwatched: true})
	if err != nil {
		return nil, err
	}
	s, c := &Scale{heap: heap, store: store.New(heap, types.Table(), 1)}, config.New()
	for name, value := range settings {
		c.Assign(name, value)
	}
	s.values.Limits = tunables.Limits(c).Limits
	s.store.LockGlobal()
	return s, nil
}

// SetValkey says whether the server has Valkey's encodings.
func (s *Scale) SetValkey(valkey bool) { s.values.Limits.Valkey = valkey }

func (s *Scale) Close() {
	s.store.UnlockGlobal()
	s.store.Close()
	s.heap.Close()
}

// Measure returns the type and the size of a key whose value is a payload of DUMP.
func (s *Scale) Measure(name, payload []byte, expireAtMs int64) (kind string, size int64, err error) {
	s.text, s.unmovable, s.passing = s.text[:0], 0, 0
	heldBefore := s.heap.Used()
	defer s.values.Close()
	v, err := s.values.Open(payload, s.store.Types)
	if err == nil {
		err = s.values.Build(v, s.store, store.StripeOf(0))
	}
	if err != nil {
		return "", 0, err
	}
	db, outside := s.store.DB(0), s.heap.Used()-heldBefore
	s.values.Create(db, 0, store.Hash(name), name, expireAtMs, 0, &s.obj)
	defer db.DeleteIn(&s.obj, false)
	s.passing = int64(s.values.Unpacked())
	s.isString, s.unmovable = s.obj.Type() == store.String, int64(s.obj.UnmovableBytes())
	if (s.isString || s.obj.Compressible()) && compress.Eligible(s.obj.Bytes()) {
		s.text = append(s.text, s.obj.Bytes()...)
	}
	if s.obj.Impl().Info().OneBlock {
		return s.obj.TypeInfo().Name, s.measureBlock(outside), nil
	}
	return s.obj.TypeInfo().Name, int64(s.obj.MemUsed()), nil
}

// Passing returns Size.Unpacked of the last key. A nil Scale knows of none.
func (s *Scale) Passing() int64 {
	if s == nil {
		return 0
	}
	return s.passing
}

// LongestElement returns the bytes of the longest element of a payload: the largest request, if the value is sent as commands.
func (s *Scale) LongestElement(payload []byte) (longest int64) {
	defer s.values.Close()
	v, err := s.values.Open(payload, s.store.Types)
	for e := (rdb.Elem{}); err == nil && v.Next(&e); {
		longest = max(longest, int64(len(e.Str)+len(e.Value)))
	}
	return longest
}

// maxKeptNameBytes bounds the lists of field names that a scale remembers. Further ones count for each of their hashes.
const maxKeptNameBytes = 32 << 20

// measureBlock returns the size of a packed hash. Shared names count once, with the hash for which they were allocated.
func (s *Scale) measureBlock(newNameBytes int64) int64 {
	layout, a, v := s.obj.Impl(), s.obj.Arena(), s.obj.Bytes()
	record := int64(s.obj.MemUsed() - layout.MemUsage(a, v, 0))
	if s.Unpacked {
		return record + s.store.Names.Saved()
	}
	if newNameBytes > 0 && s.heap.Used() < maxKeptNameBytes {
		layout.Copy(a, make([]byte, len(v)), a, v, &s.values.Limits) // the copy's reference keeps the names until Close
	}
	return record + newNameBytes
}

// Unmovable returns how many bytes of the key that was measured last would stay in memory with maxdisk.
func (s *Scale) Unmovable() int64 { return s.unmovable }

// StubBytes returns how much memory a key takes beside its name when its value is on the disk.
func StubBytes() (int64, error) {
	s, err := NewScale(nil)
	if err != nil {
		return 0, err
	}
	defer s.Close()

	value := rdb.AppendString(nil, make([]byte, store.MinOnDisk), false)
	_, _, err = s.Measure(nil, rdb.AppendPayload(nil, rdb.TypeString, value), 0)
	return s.unmovable, err
}

// Compressible returns the value that was measured last, as it lies in memory, if a server may compress it. Otherwise the
// result is empty. It is valid until the next Measure.
func (s *Scale) Compressible() (value []byte, isString bool) { return s.text, s.isString }
