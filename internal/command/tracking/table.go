// Package tracking implements client-side caching (CLIENT TRACKING). A server has one Table, and each
// connection has one Client.
//
// In the default mode the server remembers which clients have read which keys, and tells them once
// when a key changes. In broadcasting mode clients name prefixes and hear of every change under
// them. A key is remembered under its slot's lock, by the command that reads it, so no change is
// missed. The engine makes the message wait for the replies so far, so it never arrives before the
// value that it is about.
//
// Read table.go, client.go, commands.go, remote.go.
package tracking

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/skeindb/skein/internal/data/store"
)

// Host is the server, as this package needs it.
type Host interface {
	// Find returns the client with an id, or nil.
	Find(id int64) *Client
	// Tell calls to.Invalidate as soon as the change that writer has made may be revealed. writer
	// is nil if no client has made it. Tell must not keep keys.
	Tell(writer, to *Client, keys ...[]byte)
	// SetActive is told whether any client uses tracking.
	SetActive(on bool)
}

// Table records which clients cache which keys. It names clients by id and is cleaned lazily: ids of
// clients that have gone or have stopped tracking are skipped, and Tick removes them once they are
// many. Its locks are leaves, except that a shard may be locked under mu.
type Table struct {
	host       Host
	broadcasts atomic.Bool  // prefixes is not empty
	maxKeys    atomic.Int64 // 0: no limit
	_          [64]byte     // every write reads the fields above
	keys       atomic.Int64 // in the table
	items      atomic.Int64 // pairs of a key and a client
	names      atomic.Int64 // bytes of the keys
	shards     [shards]shard

	mu       sync.RWMutex
	clients  map[int64]*Client               // those that use tracking, by id
	stale    int64                           // at most this many pairs belong to clients that have left since the last cleaning began
	cleaning int                             // shards that the present cleaning has yet to visit
	prefixes map[string]map[*Client]struct{} // of broadcasting clients
	lengths  []int                           // the different lengths of the prefixes, ascending
	ofLength map[int]int                     // how many prefixes have that length
}

// shards is the number of parts of the table, since many cores read keys at once.
const shards = 256

// defaultMaxKeys is the default of tracking-table-max-keys.
const defaultMaxKeys = 1_000_000

// Init prepares an empty table.
func (t *Table) Init(host Host) {
	t.host, t.clients = host, map[int64]*Client{}
	t.maxKeys.Store(defaultMaxKeys)
	t.prefixes, t.ofLength = map[string]map[*Client]struct{}{}, map[int]int{}
}

// SetMaxKeys limits the number of keys in the table (tracking-table-max-keys); 0 means
// no limit. Keys over the new limit are dropped now, and their clients told.
func (t *Table) SetMaxKeys(n int64) {
	t.maxKeys.Store(n)
	for over := t.keys.Load() - n; n > 0 && over > 0; over-- {
		t.forgetOne(nil)
	}
}

// Counts returns the number of clients that use tracking, of keys in the table, of pairs
// of key and client in it, and of prefixes of broadcasting clients.
func (t *Table) Counts() (clients int, keys, items int64, prefixes int) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for id := range t.clients {
		if id > 0 { // not a stand-in
			clients++
		}
	}
	return clients, t.keys.Load(), t.items.Load(), len(t.prefixes)
}

// MemUsed returns about how much memory the table takes.
func (t *Table) MemUsed() int64 {
	const perKey, perClient = 80, 12
	return t.names.Load() + perKey*t.keys.Load() + perClient*t.items.Load()
}

// remember records that a client has read a key.
func (t *Table) remember(c *Client, key []byte) {
	sh := t.shardOf(key)
	sh.mu.Lock()
	ids, known := sh.keys[string(key)]
	if i, ok := slices.BinarySearch(ids, c.id); !ok {
		if sh.keys == nil {
			sh.keys = map[string][]int64{}
		}
		sh.keys[string(key)] = slices.Insert(ids, i, c.id)
		t.items.Add(1)
		c.added.Add(1)
	}
	sh.mu.Unlock()
	if !known {
		t.names.Add(int64(len(key)))
		if n, limit := t.keys.Add(1), t.maxKeys.Load(); limit > 0 && n > limit {
			t.forgetOne(key)
		}
	}
}

// forgetOne makes room in the table: it drops some key other than keep, and tells its
// clients that the key has changed.
func (t *Table) forgetOne(keep []byte) {
	from := store.Hash(keep)
	for i := range uint64(shards) {
		sh := &t.shards[(from+i)%shards]
		sh.mu.Lock()
		for key, ids := range sh.keys {
			if key == string(keep) {
				continue
			}
			t.dropLocked(sh, key, ids)
			sh.mu.Unlock()
			t.tell(nil, ids, []byte(key))
			return
		}
		sh.mu.Unlock()
	}
}

// TellReaders tells the clients that have read a key that it has changed. writer is the client that
// changed it, or nil. The caller holds the key's slot lock.
func (t *Table) TellReaders(writer *Client, key []byte) {
	sh := t.shardOf(key)
	sh.mu.Lock()
	ids := sh.keys[string(key)]
	if len(ids) > 0 {
		t.dropLocked(sh, string(key), ids)
	}
	sh.mu.Unlock()
	t.tell(writer, ids, key)
}

func (t *Table) tell(writer *Client, ids []int64, key []byte) {
	for _, id := range ids {
		c := t.find(id)
		if c == nil {
			continue
		}
		if o := c.options.Load(); o != nil && !o.bcast && !(o.noloop && writer.is(c)) {
			t.host.Tell(writer, c, key)
		}
	}
}

// Broadcasts reports whether some client hears of every change under a prefix.
func (t *Table) Broadcasts() bool { return t.broadcasts.Load() }

// Broadcast is TellReaders for the clients that hear of every change under a prefix. They
// get one message for each prefix, with all keys that a command or a transaction has
// changed. It may reorder keys.
func (t *Table) Broadcast(writer *Client, keys [][]byte) {
	type news struct {
		to   []*Client
		keys [][]byte
	}
	var all []news
	places := map[string]int{} // index in all, by prefix
	slices.SortFunc(keys, bytes.Compare)
	t.mu.RLock()
	for _, key := range slices.CompactFunc(keys, bytes.Equal) {
		for _, n := range t.lengths {
			if n > len(key) {
				break
			}
			i, ok := places[string(key[:n])]
			if !ok {
				to := t.prefixes[string(key[:n])]
				if len(to) == 0 {
					continue
				}
				i = len(all)
				places[string(key[:n])] = i
				all = append(all, news{to: slices.Collect(maps.Keys(to))})
			}
			all[i].keys = append(all[i].keys, key)
		}
	}
	t.mu.RUnlock()
	for _, n := range all {
		for _, c := range n.to {
			if o := c.options.Load(); o != nil && o.bcast && !c.proxied() && !(o.noloop && writer.is(c)) {
				t.host.Tell(writer, c, n.keys...)
			}
		}
	}
}

// Flush tells every client that uses tracking to drop its whole cache. The caller holds
// the global lock.
func (t *Table) Flush(writer *Client) {
	t.clear()
	t.mu.RLock()
	all := slices.Collect(maps.Values(t.clients))
	t.mu.RUnlock()
	slices.SortFunc(all, func(a, b *Client) int { return cmp.Compare(a.id, b.id) })
	for _, c := range all {
		if !c.proxied() {
			t.host.Tell(writer, c)
		}
	}
}

// Tick removes some of the clients that have left from the table, if they may be a
// quarter of it. The server calls it periodically.
func (t *Table) Tick() {
	const shardsPerTick = shards / 16
	for range shardsPerTick {
		t.cleanShard()
	}
}

type shard struct {
	mu   sync.Mutex
	keys map[string][]int64 // ids of clients, ascending
	_    [48]byte           // to a cache line
}

func (t *Table) shardOf(key []byte) *shard {
	return &t.shards[store.Hash(key)%shards]
}

func (t *Table) dropLocked(sh *shard, key string, ids []int64) {
	delete(sh.keys, key)
	t.keys.Add(-1)
	t.names.Add(-int64(len(key)))
	t.items.Add(-int64(len(ids)))
}

func (t *Table) clear() {
	for i := range t.shards {
		sh := &t.shards[i]
		sh.mu.Lock()
		for key, ids := range sh.keys {
			t.dropLocked(sh, key, ids)
		}
		sh.keys = nil // an emptied map keeps its memory
		sh.mu.Unlock()
	}
}

func (t *Table) cleanShard() {
	t.mu.Lock() // no client begins to track meanwhile
	defer t.mu.Unlock()
	if t.cleaning == 0 {
		if 4*t.stale <= t.items.Load() {
			return
		}
		t.stale, t.cleaning = 0, shards
	}
	t.cleaning--
	sh := &t.shards[t.cleaning]
	sh.mu.Lock()
	defer sh.mu.Unlock()
	for key, ids := range sh.keys {
		left := slices.DeleteFunc(ids, func(id int64) bool { _, on := t.clients[id]; return !on })
		t.items.Add(int64(len(left) - len(ids)))
		if len(left) == 0 {
			t.dropLocked(sh, key, nil)
		} else if len(left) < len(ids) {
			sh.keys[key] = slices.Clone(left)
		}
	}
}
