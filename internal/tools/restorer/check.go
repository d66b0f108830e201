package restorer

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/tools/dataset"
	"github.com/skeindb/skein/internal/tools/keysize"
	"github.com/skeindb/skein/internal/tools/terminal"
	"github.com/skeindb/skein/internal/tools/transfer"
	"github.com/skeindb/skein/internal/types/timeseries"
)

// needs is what the keys of the source need from the target.
type needs struct {
	mu       sync.Mutex
	keys     int64 // including those that have expired
	expired  int64
	expiring bool // some of the others have a TTL
	largest  int  // RESTORE payload
	samples  map[format]sample

	transfer.Contents
	scale   *keysize.Scale // nil: sizes in RDB form will do
	names   *nameSet       // nil with --replace, which deletes them first
	payload []byte
	parts   map[partDB]partSize

	wholeMemory int64 // of the largest value that is sent in one command

	fieldTTLs  bool               // are set with commands
	memberTTLs bool               // likewise, of a set
	noEvict    bool               // BLESS protects a key
	crossRules map[int]crossRules // by database
	drafts     map[dbKey]bool     // the names under which any run may build values that are too large for one command
	unreadable error              // of a value that cannot be adapted
}

type dbKey struct {
	db   int
	name string
}

type partDB struct {
	part *dataset.Part
	db   int // at the target
}

// partSize describes the restored keys of one database of a part.
type partSize struct {
	keys, bytes  int64 // uncompressed
	compressible int64 // of bytes
}

// crossRules are compaction rules between slots, which do not work in a sharded database.
type crossRules struct {
	count   int
	example string
}

// format is an RDB type and, for the value of a module, the module's ID.
type format struct {
	rdb.Type
	module [9]byte
}

// sample is a small value of some format.
type sample struct {
	name    string
	payload []byte
}

const (
	payloadOverhead = 11      // the type, the version and the checksum
	leastBulkLimit  = 1 << 20 // the lowest value of proto-max-bulk-len
)

// inspect adds a key of a part to the needs.
func (r *restore) inspect(p *dataset.Part, k *dataset.Key, now archive.Time) {
	n := &r.needs
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.keys++; r.ShiftTTL {
		now = p.Time
	}
	var shiftMs int64
	if r.ShiftTTL {
		shiftMs = 1 // its size does not matter here
	}
	adapted, whole, err := r.target.adapt(k, shiftMs)
	if err == nil {
		n.noteDrafts(adapted, whole) // also if it has expired since an earlier run
	}
	if k.ExpireAtMs != 0 && k.ExpireAtMs <= int64(now)/int64(time.Millisecond) {
		n.expired++
		return
	}
	d, slot, memory := n.Database(k.DB), hashslot.Slot(k.Name), int64(len(k.Name)+len(k.Body))
	part := n.parts[partDB{p, k.DB}]
	if n.scale != nil {
		n.payload = rdb.AppendPayload(n.payload[:0], k.Type, k.Body)
		_, measured, _ := n.scale.Measure(k.Name, n.payload, k.ExpireAtMs) // the target judges a value that cannot be built
		memory = cmp.Or(measured, memory)
		d.UnmovableBytes += min(n.scale.Unmovable(), memory)
		if text, isString := n.scale.Compressible(); len(text) > 0 {
			d.AddCompressible(int(slot), k.Name, text, isString, memory, 1)
			if isString {
				part.compressible += memory
			}
		}
	}
	arriving := keysize.Size{Memory: memory, Unpacked: n.scale.Passing(), Request: int64(len(k.Body))}
	if whole {
		n.wholeMemory = max(n.wholeMemory, memory)
	} else if n.scale != nil {
		arriving.Request = n.scale.LongestElement(n.payload)
	}
	d.AddKey(int(slot), arriving)
	if k.ExpireAtMs != 0 {
		d.ExpiringBytes += memory
	}
	if n.names != nil {
		n.names.add(k.DB, k.Name)
	}
	d.Keys, d.Unsharded, n.expiring = d.Keys+1, d.Unsharded || k.Unsharded, n.expiring || k.ExpireAtMs != 0
	part.keys, part.bytes = part.keys+1, part.bytes+memory
	n.parts[partDB{p, k.DB}] = part
	for _, name := range timeseries.RuleTargets(k.Type, k.Body) {
		if r.target.Cluster && hashslot.Slot(name) != slot {
			n.crossRules[k.DB] = crossRules{n.crossRules[k.DB].count + 1, fmt.Sprintf("from %.100q to %.100q", k.Name, name)}
		}
	}
	n.noEvict = n.noEvict || k.NoEvict
	k = adapted
	if err != nil {
		n.unreadable = err
		return
	} else if !whole {
		n.fieldTTLs = n.fieldTTLs || (k.Type.HasElementTTLs() && k.Type.Kind() == rdb.KindHash)
		n.memberTTLs = n.memberTTLs || (k.Type.HasElementTTLs() && k.Type.Kind() == rdb.KindSet)
		return
	}
	size, f := len(k.Body)+payloadOverhead, format{Type: k.Type}
	if n.largest = max(n.largest, size); k.Type.Kind() == rdb.KindModule {
		copy(f.module[:], k.Body)
	}
	if old, ok := n.samples[f]; size <= transfer.LargestTrial && (!ok || size < len(old.payload)/2) {
		n.samples[f] = sample{string(k.Name), rdb.AppendPayload(nil, k.Type, k.Body)}
	}
}

// renumber gives a database of the source its number at the target, and reports whether it is restored.
func (r *restore) renumber(db int) (int, bool) {
	if r.OneDatabase {
		return r.Into, db == r.Database
	}
	return db, true
}

// selecting returns a function that passes on the keys to be restored, with the databases that they get.
func (r *restore) selecting(use func(*dataset.Key) error) func(*dataset.Key) error {
	var moved dataset.Key
	return func(k *dataset.Key) error {
		db, ok := r.renumber(k.DB)
		if moved = *k; !ok {
			return nil
		}
		moved.DB = db
		return use(&moved)
	}
}

// collect adds what a prepared part has besides keys.
func (r *restore) collect(p *dataset.Part) {
	n, indexes := &r.needs, p.Indexes
	for name, source := range p.Functions {
		n.Functions[name] = string(source)
	}
	if r.OneDatabase {
		indexes = indexes.In(r.Database).Swap(r.Database, r.Into)
	}
	n.Indexes = n.Indexes.Merge(indexes)
	for db, d := range n.Databases {
		if len(indexes.In(db)) > 0 {
			d.CountIndexes(n.parts[partDB{p, db}].keys, p.Memory.Indexes, p.Indexes, p.SnapshotKeys)
		}
	}
	for db := range p.Pins { // also the empty ones
		if db, ok := r.renumber(db); ok {
			n.Database(db).Unsharded = true
		}
	}
}

// countSaving adds what string-compression has saved on the restored keys of a part. They may be only some of its
// keys, so all that is known is that they took no more than the whole.
func (n *needs) countSaving(p *dataset.Part) {
	var all partSize
	for db := range n.Databases {
		all.bytes += n.parts[partDB{p, db}].bytes
		all.compressible += n.parts[partDB{p, db}].compressible
	}

	margin := p.Memory.Data / 25 // the target makes its own dictionaries
	saved := min(all.bytes-p.Memory.Data, p.Memory.Saved, all.compressible) - margin
	if saved <= 0 {
		return
	}
	for db, d := range n.Databases {
		d.KnownSaving += int64(float64(saved) * float64(n.parts[partDB{p, db}].compressible) / float64(all.compressible))
	}
}

// check returns an error if the target would refuse a part of the restore. It changes nothing.
func (r *restore) check() error {
	t, n := r.target, &r.needs
	if n.unreadable != nil {
		return n.unreadable
	}

	commands := [][]string{{"SET", markerKey, ""}, {"DEL", markerKey}, {"RESTORE", markerKey, "0", ""}}
	if r.Replace && r.Match == "" && r.OneDatabase {
		commands = append(commands, []string{"FLUSHDB"})
	} else if r.Replace && r.Match == "" {
		commands = append(commands, []string{"FLUSHALL"}, []string{"FUNCTION", "FLUSH"})
	} else if r.Replace {
		commands = append(commands, []string{"SELECT", "0"}, []string{"SCAN", "0"})
	}
	if n.noEvict {
		commands = append(commands, []string{"BLESS", "SET", markerKey, "NO-EVICT"})
	}
	if n.memberTTLs {
		commands = append(commands, []string{"SADD", markerKey, ""}, []string{"SPEXPIREAT", markerKey, "0", "MEMBERS", "1", ""})
	}
	if n.fieldTTLs {
		commands = append(commands, []string{"HSET", markerKey, "", ""}, []string{"HPEXPIREAT", markerKey, "0", "FIELDS", "1", ""})
	}
	for _, db := range slices.Sorted(maps.Keys(n.crossRules)) {
		if _, unsharded := r.plan.Pins[db]; unsharded {
			continue
		}
		loss := fmt.Sprintf("database %d would lose %s, such as the one %s, because a cluster needs both time series in one slot",
			db, terminal.Plural(n.crossRules[db].count, "compaction rule"), n.crossRules[db].example)
		if !r.AllowPartial {
			return fmt.Errorf("%s\nTo keep the rules, restore into a standalone server, or with --database and --into into an unsharded database. To go without them, add --allow-partial", loss)
		}
		r.warn(loss)
	}
	commands = append(commands, r.plan.Commands()...)
	for _, p := range t.Primaries {
		if err := r.checkCommands(p.Addr, commands...); err != nil {
			return err
		}
		if err := r.checkBulkLimit(p.Addr); err != nil {
			return err
		}
	}
	for i := 0; i < len(t.Nodes) && r.Users; i++ {
		if err := r.checkCommands(t.Nodes[i], []string{"ACL", "SETUSER", "default"}); err != nil {
			return err
		}
	}
	return nil
}

// checkValues returns an error if the target cannot read a format. A server decodes a value that has expired, and does not store it.
func (r *restore) checkValues() error {
	t := r.target
	for _, s := range r.needs.samples {
		_, err := t.Ask(t.markerNode(0), "RESTORE", "{"+markerKey+"}check", "1", string(s.payload), "ABSTTL")
		if r.passing(err) || client.HasCode(err, "NOPERM") {
			r.warn("the target could not be asked whether it can read all types of values")
		} else if err != nil {
			return fmt.Errorf("the target cannot take the key %.100q: %w", s.name, err)
		}
	}
	return nil
}

// checkEmptySource refuses to restore no key, unless that deletes nothing or the operator has chosen the time.
// A backup that outlives a disaster has recorded the empty servers as its latest data.
func (r *restore) checkEmptySource() error {
	switch {
	case r.needs.keys > r.needs.expired:
		return nil
	case r.RequireKeys:
		return errors.New("there is no key to restore (--require-keys). skein backup list shows earlier times for --to")
	case r.Replace && r.To == "" && r.target.keys > 0:
		return errors.New("there is no key to restore, so --replace would only delete. skein backup list shows earlier times for --to. " +
			"If you do want the empty state, name its time with --to, or delete the keys yourself")
	}
	return nil
}

// checkCommands queues commands in a transaction that is never executed. A server then checks that
// they exist, that the user may run them, and that it accepts writes.
func (r *restore) checkCommands(addr string, commands ...[]string) error {
	c, err := r.target.Login.Open(r.target.ctx, addr)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.KeepClusterErrors(client.ReplyTime); err != nil {
		return fmt.Errorf("%s: %w", addr, err)
	}

	if _, err := c.Ask(client.ReplyTime, "MULTI"); client.Refused(err) {
		r.warn("the target refuses MULTI, so it is not checked whether it allows the commands of the restore")
		return nil
	} else if err != nil {
		return fmt.Errorf("%s: %w", addr, err)
	}
	for _, args := range commands {
		if _, err := c.Ask(client.ReplyTime, args...); err != nil && !r.passing(err) {
			return fmt.Errorf("%s refuses %s: %w", addr, args[0], err)
		}
	}
	return nil
}

// passing reports whether an error reply does not mean that the restore will fail.
func (r *restore) passing(err error) bool {
	return client.HasCode(err, "MOVED", "ASK", "TRYAGAIN", "BUSY") || client.HasCode(err, "OOM") && r.Replace
}

func (r *restore) checkBulkLimit(addr string) error {
	if r.needs.largest <= leastBulkLimit {
		return nil
	}
	v, err := r.target.Ask(addr, "CONFIG", "GET", "proto-max-bulk-len")
	if err != nil || len(v.Elems) != 2 {
		r.warn("the target does not show its proto-max-bulk-len, which must be at least " + strconv.Itoa(r.needs.largest))
	} else if limit, _ := strconv.Atoi(v.Elems[1].Text()); limit < r.needs.largest {
		return fmt.Errorf("a value is too large for %s; raise its proto-max-bulk-len to %d", addr, r.needs.largest)
	}
	return nil
}

// warn adds a warning to the plan.
func (r *restore) warn(texts ...string) {
	for _, text := range texts {
		if !slices.Contains(r.warnings, text) {
			r.warnings = append(r.warnings, text)
		}
	}
}
