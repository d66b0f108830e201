package byslot

import (
	"fmt"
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
	second func() uint32 // the current time, in the form in which key accesses are recorded
	valkey bool          // the target is a Valkey
	redis  bool          // the target is a Redis
	many   bool          // there are several databases

	mu      sync.Mutex
	buf     []byte
	payload []byte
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

	if (r.valkey || r.redis) && rdb.DependsOnBacklens(r.payload) {
		r.addCommands(o)
	} else {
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

// addCommands adds the value in r.payload as the commands that create it. Neither protocol tells the target's version.
func (r *records) addCommands(o *store.Obj) {
	v, err := rdb.OpenDump(new(rdb.Reader), r.payload)
	if err != nil {
		panic(fmt.Sprintf("byslot: a payload that was just written: %v", err))
	}
	codec := o.DB().Store().Types.Decoding(r.payload[0]).(rdb.Codec)
	rdb.EachCommand(codec, o.Key(), v, func(args ...[]byte) { r.buf = resp.AppendCommand(r.buf, args...) })
	if at := o.ExpireAt(); at != 0 {
		r.buf = resp.AppendCommandStrings(r.buf, "PEXPIREAT", string(o.Key()), strconv.FormatInt(at, 10))
	}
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
func (r *records) take(empty []byte) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	full := r.buf
	r.taken += int64(len(full))
	if cap(empty) > keepBuffer {
		empty = nil
	}
	r.buf = empty[:0]
	return full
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
	return int64(len(r.buf))
}

// Buffered implements store.BufferedSink.
func (r *records) Buffered() (bytes, progress int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return int64(len(r.buf)), r.taken
}

// keepBuffer is the largest buffer kept for reuse.
const keepBuffer = 1 << 20
