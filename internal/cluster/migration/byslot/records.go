package byslot

import (
	"bytes"
	"strconv"
	"sync"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/data/compress"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
)

// records receives the keys of a snapshot from the walk and from writers, and holds them as
// RESTORE commands until they are sent. Its size is limited by what writers touch while the
// connection does not move, and they are then slowed down (throttle).
type records struct {
	second  func() uint32                       // the current time, in the form in which key accesses are recorded
	valkey  bool                                // the target is a Valkey
	redis   bool                                // the target is a Redis
	pieces  bool                                // the sender takes large collections apart (pieces.go)
	indexed func(db *store.DB, key []byte) bool // each piece of such a key would be indexed as a whole document
	many    bool                                // there are several databases

	mu      sync.Mutex
	buf     []byte
	payload []byte
	large   []largeRecord
	held    int64 // by large
	keys    int64
	taken   int64 // bytes that have left buf
	db      int   // selected at the end of buf

	dictionaryMessage string // set before the snapshot; see dictionaries.go
	dictionaries      compress.Exported
}

var _ store.Sink = (*records)(nil)

// Record implements store.Sink.
func (r *records) Record(db int, o *store.Obj) {
	now := r.second()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.valkey {
		r.payload = rdb.AppendValkeyDump(r.payload[:0], o, false)
	} else {
		r.payload = rdb.AppendDump(r.payload[:0], o, false)
	}
	if r.many && (len(r.buf) == 0 || db != r.db) { // the log may have selected another database between two buffers
		r.buf, r.db = resp.AppendCommandStrings(r.buf, "SELECT", strconv.Itoa(db)), db
	}
	r.addDictionary(db, o)

	switch {
	case (r.valkey || r.redis) && rdb.DependsOnBacklens(r.payload): // neither protocol tells the target's version
		r.valueOf(o).eachCommand(func(args ...[]byte) { r.buf = resp.AppendCommand(r.buf, args...) })
	case r.pieces && goesInPieces(r.payload) && !r.indexed(o.DB(), o.Key()):
		r.large, r.held = append(r.large, largeRecord{r.valueOf(o), len(r.buf)}), r.held+int64(len(r.payload))
		r.payload = nil
	default:
		r.addRestore(o, now)
	}
	if o.NoEvict() {
		r.buf = resp.AppendCommand(r.buf, rdb.NoEvictCommand(o.Key())...)
	}
	if cap(r.payload) > keepBuffer {
		r.payload = nil
	}
	r.keys++
}

// valueOf returns o, whose value is in r.payload.
func (r *records) valueOf(o *store.Obj) dumped {
	codec := o.DB().Store().Types.Decoding(r.payload[0]).(rdb.Codec)
	return dumped{key: bytes.Clone(o.Key()), payload: r.payload, expireAtMs: o.ExpireAt(), codec: codec}
}

// addRestore adds the RESTORE of r.payload.
func (r *records) addRestore(o *store.Obj, now uint32) {
	// Idle times are sent whatever the eviction policy is: the target may have another.
	freq := -1
	idle := int64(0)
	if o.DB().AccessKind() == store.AccessUses {
		freq = int(o.Uses(now))
	} else {
		idle = int64(o.IdleSeconds(now))
	}
	n := int64(5)
	if idle > 0 || freq >= 0 {
		n += 2
	}
	r.buf = resp.AppendHeader(r.buf, resp.Array, n)
	r.buf = resp.AppendBulkString(r.buf, "RESTORE")
	r.buf = resp.AppendBulk(r.buf, o.Key())
	r.buf = resp.AppendBulkInt(r.buf, o.ExpireAt())
	r.buf = resp.AppendBulk(r.buf, r.payload)
	r.buf = resp.AppendBulkString(r.buf, "ABSTTL")
	if idle > 0 {
		r.buf = resp.AppendBulkString(r.buf, "IDLETIME")
		r.buf = resp.AppendBulkInt(r.buf, idle)
	}
	if freq >= 0 {
		r.buf = resp.AppendBulkString(r.buf, "FREQ")
		r.buf = resp.AppendBulkInt(r.buf, int64(freq))
	}
}

// take returns what has accumulated and continues with the given empty buffer.
func (r *records) take(empty []byte) ([]byte, []largeRecord) {
	r.mu.Lock()
	defer r.mu.Unlock()
	full, large := r.buf, r.large
	r.taken += int64(len(full)) + r.held
	r.large, r.held = nil, 0
	if cap(empty) > keepBuffer {
		empty = nil
	}
	r.buf = empty[:0]
	return full, large
}

// count returns the number of keys so far.
func (r *records) count() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.keys
}

func (r *records) size() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return int64(len(r.buf)) + r.held
}

// Buffered implements store.BufferedSink.
func (r *records) Buffered() (size, progress int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return int64(len(r.buf)) + r.held, r.taken
}

// keepBuffer is the largest buffer kept for reuse.
const keepBuffer = 1 << 20
