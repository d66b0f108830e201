package restorer

import (
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/tools/dataset"
	"github.com/skeindb/skein/internal/tools/terminal"
	"github.com/skeindb/skein/internal/types/timeseries"
)

// needs is what the keys of the source need from the target.
type needs struct {
	mu      sync.Mutex
	keys    int64 // including those that have expired
	expired int64
	lastDB  int
	bytes   []int64 // of names and RDB values, by primary
	largest int     // RESTORE payload
	samples map[format]sample

	unshard, staysSharded []int // databases that are unsharded only in the source
	unshardErr            error

	fieldTTLs bool   // are set with commands
	lostRules int    // compaction rules between slots, which do not work in a cluster
	lostRule  string // one of them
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
	addedDBs        = 16      // a cluster adds a database below this number when it is unsharded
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
	if k.ExpireAtMs != 0 && k.ExpireAtMs <= int64(now)/int64(time.Millisecond) {
		n.expired++
		return
	}
	if k.Unsharded {
		r.planDatabase(k.DB)
	}
	if !slices.Contains(n.unshard, k.DB) || k.DB >= addedDBs {
		n.lastDB = max(n.lastDB, k.DB)
	}
	n.bytes[r.target.owners[r.target.slotOf(k)]] += int64(len(k.Name) + len(k.Body))
	if r.target.cluster {
		for _, name := range timeseries.RuleTargets(k.Type, k.Body) {
			if r.target.pins.Slot(k.DB, name) != r.target.slotOf(k) {
				n.lostRules, n.lostRule = n.lostRules+1, fmt.Sprintf("from %.100q to %.100q", k.Name, name)
			}
		}
	}
	if r.target.needsRebuild(k, r.ShiftTTL) {
		n.fieldTTLs = n.fieldTTLs || k.Type.HasFieldTTLs()
		return
	}
	size, f := len(k.Body)+payloadOverhead, format{Type: k.Type}
	if n.largest = max(n.largest, size); k.Type.Kind() == rdb.KindModule {
		copy(f.module[:], k.Body)
	}
	if old, ok := n.samples[f]; !ok || size < len(old.payload)/2 {
		n.samples[f] = sample{string(k.Name), rdb.AppendPayload(nil, k.Type, k.Body)}
	}
}

// check returns an error if the target would refuse a part of the restore. It changes nothing.
func (r *restore) check(functions bool) error {
	t, n := r.target, &r.needs
	if n.unshardErr != nil {
		return n.unshardErr
	}
	if n.lastDB > 0 {
		if err := t.onPrimaries("SELECT", strconv.Itoa(n.lastDB)); err != nil {
			return fmt.Errorf("the source has keys in database %d, which the target lacks: %w. Start its nodes with databases, or in a cluster with cluster-databases, of at least %d", n.lastDB, err, n.lastDB+1)
		}
	}
	commands := [][]string{{"SET", markerKey, ""}, {"DEL", markerKey}, {"RESTORE", markerKey, "0", ""}}
	if r.Replace && r.Match == "" {
		commands = append(commands, []string{"FLUSHALL"}, []string{"FUNCTION", "FLUSH"})
	} else if r.Replace {
		commands = append(commands, []string{"SELECT", "0"}, []string{"SCAN", "0"})
	}
	if n.fieldTTLs {
		commands = append(commands, []string{"HSET", markerKey, "", ""}, []string{"HPEXPIREAT", markerKey, "0", "FIELDS", "1", ""})
	}
	if n.lostRules > 0 {
		r.warn(fmt.Sprintf("%s will be lost, such as the one %s, because a cluster needs both time series in one slot",
			terminal.Plural(n.lostRules, "compaction rule"), n.lostRule))
	}
	if functions {
		commands = append(commands, []string{"FUNCTION", "LOAD", "REPLACE", ""})
	}
	for i, p := range t.primaries {
		if limit, _ := strconv.ParseInt(p.info["maxmemory"], 10, 64); limit > 0 && n.bytes[i] > limit {
			return fmt.Errorf("%s would get %s of data; raise its maxmemory of %s", p.addr, terminal.Size(n.bytes[i]), terminal.Size(limit))
		}
		if err := r.checkCommands(p.addr, commands...); err != nil {
			return err
		}
		if err := r.checkBulkLimit(p.addr); err != nil {
			return err
		}
	}
	for i := 0; i < len(t.nodes) && r.Users; i++ {
		if err := r.checkCommands(t.nodes[i], []string{"ACL", "SETUSER", "default"}); err != nil {
			return err
		}
	}
	for _, s := range n.samples { // a server decodes a value that has expired, and does not store it
		_, err := t.ask(t.markerNode(), "RESTORE", "{"+markerKey+"}check", "1", string(s.payload), "ABSTTL")
		if r.passing(err) || client.HasCode(err, "NOPERM") {
			r.warn("the target could not be asked whether it can read all types of values")
		} else if err != nil {
			return fmt.Errorf("the target cannot take the key %.100q: %w", s.name, err)
		}
	}
	return nil
}

// checkCommands queues commands in a transaction that is never executed. A server then checks that
// they exist, that the user may run them, and that it accepts writes.
func (r *restore) checkCommands(addr string, commands ...[]string) error {
	c, err := r.target.login.Open(r.target.ctx, addr)
	if err != nil {
		return err
	}
	defer c.Close()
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
	v, err := r.target.ask(addr, "CONFIG", "GET", "proto-max-bulk-len")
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
