package engine

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
)

// Client-side caching. In the default mode the server remembers which clients have read
// which keys (the table), and tells them once when a key changes. In broadcasting mode
// clients name prefixes and hear of every change under them. A key is remembered under its
// slot's lock, by the command that reads it, so no change is missed; the message then waits
// for the replies of the batch (push.go), so it never arrives before the value that it is
// about.
//
// The table names clients by id and is cleaned lazily: ids of clients that have gone or
// have stopped tracking are skipped, and TickTracking removes them once they are many.

// trackState is a session's state of client-side caching.
type trackState struct {
	options atomic.Pointer[trackOptions] // nil: off
	broken  atomic.Bool                  // the client that invalidations are redirected to has gone
	caching bool                         // CLIENT CACHING came before this command; owner only
	added   int64                        // pairs that it has put into the table; owner only
}

// trackOptions are the options of CLIENT TRACKING ON. They are immutable.
type trackOptions struct {
	bcast, optin, optout, noloop bool
	redirect                     int64    // 0: none
	prefixes                     []string // sorted
}

// trackShards is the number of parts of the table, since many cores read keys at once.
const trackShards = 64

// defaultTrackingKeys is the default of tracking-table-max-keys.
const defaultTrackingKeys = 1_000_000

// tracking records which clients cache which keys. Its locks are leaves, except that a
// shard may be locked under mu.
type tracking struct {
	interest *atomic.Uint32
	maxKeys  atomic.Int64 // 0: no limit
	keys     atomic.Int64 // in the table
	items    atomic.Int64 // pairs of a key and a client
	names    atomic.Int64 // bytes of the keys
	shards   [trackShards]trackShard

	mu       sync.RWMutex
	clients  map[int64]struct{}               // by id
	stale    int64                            // at most this many pairs belong to clients that have left since the last cleaning began
	cleaning int                              // shards that the present cleaning has yet to visit
	prefixes map[string]map[*Session]struct{} // of broadcasting clients
	lengths  []int                            // the different lengths of the prefixes, ascending
	ofLength map[int]int                      // how many prefixes have that length
}

type trackShard struct {
	mu   sync.Mutex
	keys map[string][]int64 // ids of clients, ascending
}

func (t *tracking) init(interest *atomic.Uint32) {
	t.interest, t.clients = interest, map[int64]struct{}{}
	t.maxKeys.Store(defaultTrackingKeys)
	t.prefixes, t.ofLength = map[string]map[*Session]struct{}{}, map[int]int{}
	for i := range t.shards {
		t.shards[i].keys = map[string][]int64{}
	}
}

// SetTrackingMaxKeys limits the number of keys in the table (tracking-table-max-keys); 0:
// no limit. Keys over the new limit are dropped now, and their clients told.
func (e *Engine) SetTrackingMaxKeys(n int64) {
	e.tracking.maxKeys.Store(n)
	for over := e.tracking.keys.Load() - n; n > 0 && over > 0; over-- {
		e.forgetOne(nil)
	}
}

// TrackingCounts returns the number of clients in tracking, of keys in the table, of pairs
// of key and client in it, and of prefixes of broadcasting clients.
func (e *Engine) TrackingCounts() (clients int, keys, items int64, prefixes int) {
	t := &e.tracking
	t.mu.RLock()
	defer t.mu.RUnlock()
	return len(t.clients), t.keys.Load(), t.items.Load(), len(t.prefixes)
}

func (t *tracking) shard(key []byte) *trackShard {
	return &t.shards[store.Hash(key)%trackShards]
}

// rememberKeys records the keys that the command in s.ctx has read, under their slots'
// locks. s is in tracking. For a script its calls count, not the script itself.
func (s *Session) rememberKeys() {
	o, c := s.track.options.Load(), &s.ctx
	if o == nil || o.bcast || c.Spec.Flags&command.ReadOnly == 0 || c.Spec.Flags&command.PubSubFlag != 0 || c.Spec.Strays != nil ||
		o.optin && !s.track.caching || o.optout && s.track.caching {
		return
	}
	for _, k := range c.Keys {
		s.e.remember(s, c.Argv[k.Arg])
	}
}

func (e *Engine) remember(s *Session, key []byte) {
	t, id := &e.tracking, s.ID
	sh := t.shard(key)
	sh.mu.Lock()
	ids, known := sh.keys[string(key)]
	if i, ok := slices.BinarySearch(ids, id); !ok {
		sh.keys[string(key)] = slices.Insert(ids, i, id)
		t.items.Add(1)
		s.track.added++
	}
	sh.mu.Unlock()
	if !known {
		t.names.Add(int64(len(key)))
		n := t.keys.Add(1)
		if limit := t.maxKeys.Load(); limit > 0 {
			if n > limit {
				e.forgetOne(key)
			}
		}
	}
}

// forgetOne makes room in the table: it drops some key other than keep, and tells its
// clients that the key has changed.
func (e *Engine) forgetOne(keep []byte) {
	t := &e.tracking
	from := store.Hash(keep)
	for i := range uint64(trackShards) {
		sh := &t.shards[(from+i)%trackShards]
		sh.mu.Lock()
		for key, ids := range sh.keys {
			if key == string(keep) {
				continue
			}
			t.dropLocked(sh, key, ids)
			sh.mu.Unlock()
			e.tell(ids, []byte(key), nil)
			return
		}
		sh.mu.Unlock()
	}
}

func (t *tracking) dropLocked(sh *trackShard, key string, ids []int64) {
	delete(sh.keys, key)
	t.keys.Add(-1)
	t.names.Add(-int64(len(key)))
	t.items.Add(-int64(len(ids)))
}

// invalidate tells the clients that may have key in their cache that it has changed. by is
// the session that changed it, or nil. The caller holds the key's slot lock.
func (e *Engine) invalidate(by *Session, key []byte) {
	if e.interest.Load()&interestTracking != 0 {
		e.tellReaders(by, key)
		if e.tracking.broadcasts() {
			e.broadcast(by, [][]byte{key})
		}
	}
}

// broadcastChanged is broadcast for what a transaction or a script has changed.
func (s *Session) broadcastChanged() {
	changed := s.multi.changed
	s.multi.changed = nil
	s.e.broadcast(s, changed)
}

// broadcasts reports whether some client hears of every change under a prefix.
func (t *tracking) broadcasts() bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return len(t.lengths) > 0
}

// tellReaders is invalidate for the clients that have read the key.
func (e *Engine) tellReaders(by *Session, key []byte) {
	t := &e.tracking
	sh := t.shard(key)
	sh.mu.Lock()
	ids := sh.keys[string(key)]
	if len(ids) > 0 {
		t.dropLocked(sh, string(key), ids)
	}
	sh.mu.Unlock()
	e.tell(ids, key, by)
}

// broadcast is invalidate for the clients that hear of every change under a prefix. They
// get one message for each prefix, with all keys that a command or a transaction has
// changed. It may reorder keys.
func (e *Engine) broadcast(by *Session, keys [][]byte) {
	t := &e.tracking
	type news struct {
		to   []*Session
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
		for _, s := range n.to {
			if o := s.track.options.Load(); o != nil && o.bcast && !(o.noloop && s == by) {
				e.invalidateAt(by, s, o, n.keys...)
			}
		}
	}
}

func (e *Engine) tell(ids []int64, key []byte, by *Session) {
	for _, id := range ids {
		s := e.Client(id)
		if s == nil {
			continue
		}
		if o := s.track.options.Load(); o != nil && !o.bcast && !(o.noloop && s == by) {
			e.invalidateAt(by, s, o, key)
		}
	}
}

// trackingFlush tells every client in tracking to drop its whole cache. The caller holds
// the world lock. by is the session whose command this is, or nil.
func (e *Engine) trackingFlush(by *Session) {
	if e.interest.Load()&interestTracking == 0 {
		return
	}
	e.tracking.clear()
	for _, s := range e.Clients() {
		switch o := s.track.options.Load(); {
		case o == nil:
		case e.View().Safe:
			e.post(true, e.invalidation(s, nil))
		default:
			e.invalidateAt(by, s, o)
		}
	}
}

func (t *tracking) clear() {
	for i := range t.shards {
		sh := &t.shards[i]
		sh.mu.Lock()
		for key, ids := range sh.keys {
			t.dropLocked(sh, key, ids)
		}
		sh.keys = map[string][]int64{} // an emptied map keeps its memory
		sh.mu.Unlock()
	}
}

// bytes returns about how much memory the table takes.
func (t *tracking) bytes() int64 {
	const perKey, perClient = 80, 12
	return t.names.Load() + perKey*t.keys.Load() + perClient*t.items.Load()
}

// TickTracking removes some of the clients that have left from the table, if they may be a
// quarter of it. The cron calls it.
func (e *Engine) TickTracking() {
	const shardsPerTick = 4
	for range shardsPerTick {
		e.tracking.cleanShard()
	}
}

func (t *tracking) cleanShard() {
	t.mu.Lock() // no client begins to track meanwhile
	defer t.mu.Unlock()
	if t.cleaning == 0 {
		if 4*t.stale <= t.items.Load() {
			return
		}
		t.stale, t.cleaning = 0, trackShards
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

const invalidateChannel = "__redis__:invalidate"

// invalidateAt is sendInvalid for keys that by has changed. With safe writes the message waits
// until the change is confirmed, and otherwise until its transaction or script has ended.
func (e *Engine) invalidateAt(by, s *Session, o *trackOptions, keys ...[]byte) {
	switch {
	case e.View().Safe:
		e.hold(by, e.invalidation(s, copyArgs(keys)))
	case by != nil && by.multi.running:
		by.keepInvalidation(s, keys)
	default:
		e.sendInvalid(s, o, keys...)
	}
}

// invalidation returns the notice for s. If nobody knows whether the keys have changed, the
// connection that would have been told is closed, which makes a client drop its cache.
func (e *Engine) invalidation(s *Session, keys [][]byte) notice {
	send := func() {
		if o := s.track.options.Load(); o != nil {
			e.sendInvalid(s, o, keys...)
		}
	}
	drop := func() {
		if o := s.track.options.Load(); o != nil {
			cmp.Or(e.Client(o.redirect), s).Kill()
		}
	}
	return notice{era: e.era.Load(), send: send, drop: drop}
}

// sendInvalid tells s, or the client that it redirects to, that keys have changed; no keys
// mean all keys.
func (e *Engine) sendInvalid(s *Session, o *trackOptions, keys ...[]byte) {
	to := s
	if o.redirect != 0 {
		if to = e.Client(o.redirect); to == nil {
			s.track.broken.Store(true)
			if s.proto3.Load() {
				w := resp.Writer{Proto: 3}
				w.Push(2)
				w.BulkString("tracking-redir-broken")
				w.Int(o.redirect)
				s.push(w.Buf)
			}
			return
		}
	}
	w := resp.Writer{Proto: 2}
	switch {
	case to.proto3.Load():
		w.Proto = 3
		w.Push(2)
		w.BulkString("invalidate")
	case o.redirect != 0 && to.state.Load()>>16&specialSub != 0:
		w.Push(3)
		w.BulkString("message")
		w.BulkString(invalidateChannel)
	default:
		return // a RESP2 client gets invalidations only by redirection
	}
	if len(keys) == 0 {
		w.Null()
	} else {
		w.Array(len(keys))
		for _, key := range keys {
			w.Bulk(key)
		}
	}
	to.push(w.Buf)
}

// startTracking replaces the options with new ones, but adds BCAST prefixes to the old.
func (e *Engine) startTracking(s *Session, o *trackOptions) {
	t := &e.tracking
	t.mu.Lock()
	old := s.track.options.Load()
	if old == nil {
		t.clients[s.ID] = struct{}{}
		t.interest.Or(interestTracking)
	}
	for _, p := range o.prefixes {
		if t.prefixes[p] == nil {
			if t.ofLength[len(p)]++; t.ofLength[len(p)] == 1 {
				i, _ := slices.BinarySearch(t.lengths, len(p))
				t.lengths = slices.Insert(t.lengths, i, len(p))
			}
		}
		join(t.prefixes, p, s)
	}
	if old != nil {
		o.prefixes = merged(old.prefixes, o.prefixes)
	}
	s.track.options.Store(o)
	t.mu.Unlock()
	s.track.broken.Store(false)
	s.holdPushesNow()
	s.special |= specialTracking
	s.publishState()
}

// dropTracking ends tracking for s, if it is on.
func (e *Engine) dropTracking(s *Session) {
	t := &e.tracking
	o := s.track.options.Load()
	if o == nil {
		return
	}
	t.mu.Lock()
	for _, p := range o.prefixes {
		leave(t.prefixes, p, s)
		if t.prefixes[p] == nil {
			if t.ofLength[len(p)]--; t.ofLength[len(p)] == 0 {
				delete(t.ofLength, len(p))
				i, _ := slices.BinarySearch(t.lengths, len(p))
				t.lengths = slices.Delete(t.lengths, i, i+1)
			}
		}
	}
	s.track.options.Store(nil)
	delete(t.clients, s.ID)
	t.stale += s.track.added
	if len(t.clients) == 0 {
		t.interest.And(^uint32(interestTracking))
		t.clear() // under mu, or it would drop the keys of the next client
		t.stale, t.cleaning = 0, 0
	}
	t.mu.Unlock()
	s.track.added = 0
	s.track.broken.Store(false)
	s.track.caching = false
	s.special &^= specialTracking
	s.publishState()
}

// merged returns two sorted lists as one.
func merged(a, b []string) []string {
	out := make([]string, 0, len(a)+len(b))
	for _, p := range b {
		i, _ := slices.BinarySearch(a, p)
		out = append(append(out, a[:i]...), p)
		a = a[i:]
	}
	return append(out, a...)
}

const (
	errPrefixExisting = "ERR Prefix '%a' overlaps with an existing prefix '%b'. Prefixes for a single client must not overlap."
	errPrefixProvided = "ERR Prefix '%a' overlaps with another provided prefix '%b'. Prefixes for a single client must not overlap."
	errCachingMode    = "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled"
)

func clientTracking(c *command.Ctx) {
	s := SessionOf(c)
	o := &trackOptions{}
	refuse := func(text string) { c.Error("ERR " + text) }
	a := c.ArgsFrom(3)
	for a.More() {
		switch {
		case a.Left() > 1 && a.Is("redirect"):
			if o.redirect != 0 {
				refuse("A client can only redirect to a single other client")
				return
			}
			id := a.Int()
			if !a.Done() {
				return
			}
			if s.e.Client(id) == nil {
				refuse("The client ID you want redirect to does not exist")
				return
			}
			o.redirect = id
		case a.Is("bcast"):
			o.bcast = true
		case a.Is("optin"):
			o.optin = true
		case a.Is("optout"):
			o.optout = true
		case a.Is("noloop"):
			o.noloop = true
		case a.Left() > 1 && a.Is("prefix"):
			o.prefixes = append(o.prefixes, string(a.Next()))
		default:
			a.Syntax()
		}
	}
	if !a.Done() {
		return
	}
	on, ok := onOff(c, c.Arg(2))
	if !ok {
		return
	}
	if !on {
		s.e.dropTracking(s)
		c.OK()
		return
	}
	old := s.track.options.Load()
	switch {
	case !o.bcast && len(o.prefixes) > 0:
		refuse("PREFIX option requires BCAST mode to be enabled")
		return
	case old != nil && old.bcast != o.bcast:
		refuse("You can't switch BCAST mode on/off before disabling tracking for this client, and then re-enabling it with a different mode.")
		return
	case o.bcast && (o.optin || o.optout):
		refuse("OPTIN and OPTOUT are not compatible with BCAST")
		return
	case o.optin && o.optout:
		refuse("You can't specify both OPTIN mode and OPTOUT mode")
		return
	case old != nil && (o.optin && old.optout || o.optout && old.optin):
		refuse("You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then re-enabling it with a different mode.")
		return
	}
	if text := overlap(old, o.prefixes); text != "" {
		c.Error(text)
		return
	}
	slices.Sort(o.prefixes)
	if o.bcast && len(o.prefixes) == 0 && (old == nil || !slices.Contains(old.prefixes, "")) {
		o.prefixes = []string{""} // all keys
	}
	s.e.startTracking(s, o)
	c.OK()
}

// overlap returns the error about the first two prefixes of which one begins with the
// other, "" if there are none.
func overlap(old *trackOptions, prefixes []string) string {
	text := func(format, a, b string) string {
		return strings.NewReplacer("%a", a, "%b", b).Replace(format)
	}
	clash := func(a, b string) bool { return strings.HasPrefix(a, b) || strings.HasPrefix(b, a) }
	if !anyOverlap(old, prefixes) {
		return ""
	}
	for i, p := range prefixes {
		if old != nil {
			for _, q := range old.prefixes {
				if clash(p, q) {
					return text(errPrefixExisting, p, q)
				}
			}
		}
		for _, q := range prefixes[i+1:] {
			if clash(p, q) {
				return text(errPrefixProvided, p, q)
			}
		}
	}
	return ""
}

// anyOverlap reports whether overlap would find an error. In a sorted list, all that begins
// with a prefix directly follows it.
func anyOverlap(old *trackOptions, prefixes []string) bool {
	sorted := slices.Sorted(slices.Values(prefixes))
	for i, p := range sorted {
		if i > 0 && strings.HasPrefix(p, sorted[i-1]) {
			return true
		}
		if old == nil {
			continue
		}
		at, _ := slices.BinarySearch(old.prefixes, p)
		if at < len(old.prefixes) && strings.HasPrefix(old.prefixes[at], p) || at > 0 && strings.HasPrefix(p, old.prefixes[at-1]) {
			return true
		}
	}
	return false
}

func clientCaching(c *command.Ctx) {
	s := SessionOf(c)
	o := s.track.options.Load()
	switch {
	case o == nil || !o.optin && !o.optout:
		c.Error(errCachingMode)
	case command.Word(c.Arg(2), "yes") && !o.optin:
		c.Error("ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.")
	case command.Word(c.Arg(2), "no") && !o.optout:
		c.Error("ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.")
	case command.Word(c.Arg(2), "yes"), command.Word(c.Arg(2), "no"):
		s.track.caching = true
		c.OK()
	default:
		c.Error(command.ErrSyntax)
	}
}

func clientGetRedir(c *command.Ctx) {
	if o := SessionOf(c).track.options.Load(); o != nil {
		c.Int(o.redirect)
	} else {
		c.Int(-1)
	}
}

func clientTrackingInfo(c *command.Ctx) {
	s := SessionOf(c)
	o := s.track.options.Load()
	flags, redirect := []string{"off"}, int64(-1)
	if o != nil {
		redirect = o.redirect
		flags[0] = "on"
		for _, f := range []struct {
			on   bool
			name string
		}{{o.bcast, "bcast"}, {o.optin, "optin"}, {o.optin && s.track.caching, "caching-yes"},
			{o.optout, "optout"}, {o.optout && s.track.caching, "caching-no"},
			{o.noloop, "noloop"}, {s.track.broken.Load(), "broken_redirect"}} {
			if f.on {
				flags = append(flags, f.name)
			}
		}
	} else {
		o = &trackOptions{}
	}
	c.Map(3)
	c.BulkString("flags")
	c.Set(len(flags))
	for _, f := range flags {
		c.BulkString(f)
	}
	c.BulkString("redirect")
	c.Int(redirect)
	c.BulkString("prefixes")
	c.Array(len(o.prefixes))
	for _, p := range o.prefixes {
		c.BulkString(p)
	}
}
