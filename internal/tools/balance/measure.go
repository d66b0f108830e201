// Package balance estimates the keys, memory or load of each slot (measure.go, usage.go), plans the moves
// that even them out (plan.go), and finds targets without room (intake.go, room.go, compression.go, idle.go, names.go, maxdisk.go).
// It only reads: the dashboard shows a plan, and
// "skein cluster rebalance" carries one out.
package balance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/health"
	"github.com/skeindb/skein/internal/tools/keysize"
)

// Metric is what slots are weighed by.
type Metric string

// The metrics.
const (
	Keys   Metric = "keys"
	Memory Metric = "memory" // bytes of the keys and their entries in search indexes
	Load   Metric = "load"   // commands per second
)

// Weights has the value of a metric for each slot.
type Weights [health.SlotCount]float64

// Connect opens a connection that is logged in.
type Connect func(ctx context.Context, addr string) (*client.Conn, error)

const (
	replyTime  = 10 * time.Second
	loadWindow = 2 * time.Second
	scanLimit  = 500_000 // keys of a cluster, beyond which Estimate takes a sample
	sampleKeys = 20_000  // of a primary, divided among its slots by their numbers of keys
	slotSample = 4       // keys that each slot adds to the sample besides its share
	hotSlots   = 128     // the length of a full ranking of LATENCY HOTKEYS
)

// Measure asks all primaries at the same time. If some fail, it returns an error together with the
// weights of the others. For Memory it visits every key.
func Measure(ctx context.Context, p *health.Picture, connect Connect, by Metric) (*Weights, error) {
	return measure(ctx, p, connect, by, false)
}

// Estimate is Measure, but takes the Memory of a large cluster from a sample. A sample misses or
// multiplies rare large keys, so do not move slots by it.
func Estimate(ctx context.Context, p *health.Picture, connect Connect, by Metric) (_ *Weights, sampled bool, _ error) {
	keys := int64(0)
	for _, s := range p.Shards {
		keys += p.Nodes[s.Primary].Keys
	}
	sampled = by == Memory && keys > scanLimit
	weights, err := measure(ctx, p, connect, by, sampled)
	return weights, sampled, err
}

func measure(ctx context.Context, p *health.Picture, connect Connect, by Metric, sampled bool) (*Weights, error) {
	probes, errs := make([]probe, len(p.Shards)), make([]error, len(p.Shards))
	var wg sync.WaitGroup
	for i, s := range p.Shards {
		if s.Count == 0 {
			continue
		}
		probes[i] = probe{node: p.Nodes[s.Primary], slots: slotsOf(s), slotOf: p.Pins().Slot, sampled: sampled}
		wg.Go(func() { errs[i] = probes[i].run(ctx, connect, by) })
	}
	wg.Wait()
	weights := new(Weights)
	for i, pr := range probes {
		if errs[i] != nil {
			errs[i] = fmt.Errorf("cannot measure the slots of %s: %w", pr.node.Addr, errs[i])
			continue
		}
		for j, slot := range pr.slots {
			weights[slot] = pr.weights[j]
		}
	}
	return weights, cmp.Or(ctx.Err(), errors.Join(errs...))
}

func slotsOf(s health.Shard) (slots []int) {
	for _, r := range s.Slots {
		for slot := max(r[0], 0); slot <= min(r[1], health.SlotCount-1); slot++ {
			slots = append(slots, slot)
		}
	}
	return slots
}

// probe measures one primary.
type probe struct {
	node    *health.Node
	conn    *client.Conn
	slotOf  func(db int, key []byte) uint16
	exact   func(db int, key []byte) bool // all elements of these keys are measured; may be nil
	sampled bool                          // memory is estimated from some keys of each slot
	ttls    bool                          // find out which keys expire
	expands bool                          // some keys go to a node where they are no longer compressed
	shrinks bool                          // some go to a node that compresses them
	usage   map[int]*usage                // for Memory, by database
	slots   []int
	weights []float64 // in the order of slots

	readOnly  bool  // READONLY has been sent
	unmovable bool  // find out what cannot move to a disk
	stubBytes int64 // keysize.StubBytes, once it is needed

	unpacks   bool    // some of its keys go to a node that does not pack hashes
	hashBytes float64 // the memory of its hashes, if unpacks is set
	names     bool    // count its lists of field names

	expanding   map[int]bool // slots that go to nodes without compress-idle-after, which has compressed some of its keys
	shrinksIdle bool         // some go to a node with that setting, which it lacks
	shortBytes  float64      // the memory of the keys that are small enough for it, in those two cases
}

func (p *probe) run(ctx context.Context, connect Connect, by Metric) (err error) {
	if !p.node.Up {
		return errors.New(p.node.Error)
	}
	if p.conn, err = connect(ctx, p.node.Addr); err != nil {
		return err
	}
	defer p.conn.Close()
	defer context.AfterFunc(ctx, func() { p.conn.Close() })()
	info, err := p.conn.Ask(replyTime, "INFO", "keyspace")
	if err != nil {
		return err
	}
	p.weights = make([]float64, len(p.slots))
	p.usage = map[int]*usage{}
	selected, expiring := 0, client.Keyspace(client.Fields(info.Text()), "expires")
	for db, keys := range client.Keyspace(client.Fields(info.Text()), "keys") {
		if db != selected {
			if _, err := p.conn.Ask(replyTime, "SELECT", strconv.Itoa(db)); err != nil {
				return err
			}
			selected = db
		}
		if by == Memory {
			p.usage[db] = p.newUsage()
		}
		if by == Memory && !p.sampled {
			err = p.scanDatabase(db, p.ttls && expiring[db] > 0)
		} else {
			err = p.addDatabase(p.usage[db], keys)
		}
		if err != nil {
			return err
		}
	}
	if by == Load {
		return p.load(ctx)
	}
	p.addIndexes()
	for _, u := range p.usage {
		for i, slot := range p.slots {
			p.weights[i] += u.all[slot]
		}
	}
	return nil
}

// scanDatabase adds the memory of every key of the selected database to its usage.
func (p *probe) scanDatabase(db int, ttls bool) error {
	u := p.usage[db]
	if p.expands || p.shrinks || p.unpacks || len(p.expanding) > 0 || p.shrinksIdle {
		u.strings = new(stringUsage)
	}
	if p.names {
		u.names = p.newNameUsage()
	}
	if u.strings != nil || u.names != nil || p.unmovable {
		p.conn.Ask(replyTime, "CLIENT", "NO-TOUCH", "ON") // if this is refused, STRLEN, HLEN and HKEYS count as a use of each key
	}
	for cursor, done := "0", false; !done; done = cursor == "0" {
		page, err := p.conn.Ask(replyTime, "SCAN", cursor, "COUNT", "1000")
		if err != nil {
			return err
		} else if len(page.Elems) != 2 {
			return errors.New("the reply to SCAN is malformed")
		}
		keys := page.Elems[1].Elems
		commands := make([][]string, len(keys))
		for i, key := range keys {
			commands[i] = keysize.UsageCommand(key.Text())
			if p.exact != nil && p.exact(db, key.Str) {
				commands[i] = []string{"MEMORY", "USAGE", key.Text(), "SAMPLES", "0"}
			}
			if ttls {
				commands = append(commands, []string{"PTTL", key.Text()})
			}
		}
		replies, err := p.ask(commands)
		if err != nil {
			return err
		}
		for i, key := range keys {
			slot := int(p.slotOf(db, key.Str))
			u.add(slot, key.Str, replies[i].Int, 1)
			if size := replies[i].Int; size > LargeKey {
				u.noteLarge(slot, keysize.Guess(key.Text(), size, false, p.tryAsk))
			}
			if ttls && replies[len(keys)+i].Int >= 0 {
				u.expiring[slot] += float64(replies[i].Int)
			}
		}
		if p.unmovable {
			if err := p.addUnmovable(db, keys, replies); err != nil {
				return err
			}
		}
		if u.strings != nil {
			if err := p.addStrings(db, keys, replies); err != nil {
				return err
			}
		}
		if u.names != nil {
			if err := p.addNames(db, keys, replies); err != nil {
				return err
			}
		}
		cursor = page.Elems[0].Text()
	}
	if p.shrinks || p.shrinksIdle || len(p.expanding) > 0 {
		return p.estimateShare(u.strings)
	}
	return nil
}

// addDatabase adds the sampled memory of the selected database to u or, if u is nil, its numbers of keys to the weights.
func (p *probe) addDatabase(u *usage, keys int64) error {
	const step = 256 // slots whose samples are held at a time
	for first := 0; first < len(p.slots); first += step {
		slots := p.slots[first:min(first+step, len(p.slots))]
		var commands [][]string
		for _, slot := range slots {
			commands = append(commands, []string{"CLUSTER", "COUNTKEYSINSLOT", strconv.Itoa(slot)})
		}
		counts, err := p.ask(commands)
		if err == nil && u != nil {
			err = p.sample(u, slots, counts, keys)
		}
		if err != nil {
			return err
		}
		for i := 0; i < len(counts) && u == nil; i++ {
			p.weights[first+i] += float64(counts[i].Int)
		}
	}
	return nil
}

// sample estimates the memory of slots from some of their keys.
func (p *probe) sample(u *usage, slots []int, counts []resp.Reply, keys int64) error {
	var list, measure [][]string
	for i, slot := range slots {
		n := slotSample + sampleKeys*counts[i].Int/max(keys, counts[i].Int, 1)
		list = append(list, []string{"CLUSTER", "GETKEYSINSLOT", strconv.Itoa(slot), strconv.FormatInt(n, 10)})
	}
	samples, err := p.ask(list)
	if err != nil {
		return err
	}
	for _, sample := range samples {
		for _, key := range sample.Elems {
			measure = append(measure, []string{"MEMORY", "USAGE", key.Text()})
		}
	}
	sizes, err := p.ask(measure)
	if err != nil {
		return err
	}
	for i, sample := range samples {
		n := len(sample.Elems)
		for k, size := range sizes[:n] {
			u.add(slots[i], sample.Elems[k].Str, size.Int, float64(counts[i].Int)/float64(n))
		}
		sizes = sizes[n:]
	}
	return nil
}

// tryAsk returns the zero Reply if the command fails. The next ask notices a broken connection.
func (p *probe) tryAsk(args ...string) resp.Reply {
	replies, err := p.ask([][]string{args})
	if err != nil {
		return resp.Reply{}
	}
	return replies[0]
}

// ErrRefused says that a node does not let its keys be measured.
var ErrRefused = errors.New("was refused")

// ask runs commands, and fails if one is refused. A key that has just moved away or changed its type counts as missing.
func (p *probe) ask(commands [][]string) ([]resp.Reply, error) {
	replies, err := p.conn.Pipeline(replyTime, commands)
	moved := slices.ContainsFunc(replies, func(v resp.Reply) bool { return client.HasCode(v.Err(), "MOVED") })
	if moved && !p.readOnly {
		p.readOnly = true // after a failover, the node still has the keys as a replica
		if _, err := p.conn.Ask(replyTime, "READONLY"); err == nil {
			return p.ask(commands)
		}
	}
	if moved { // with safe writes, a new replica may not serve them yet
		info, err := p.conn.Ask(replyTime, "INFO", "replication")
		if err != nil {
			return nil, err
		} else if client.Fields(info.Text())["role"] == "slave" {
			return nil, fmt.Errorf("reading its keys %w, because it has just become a replica; run the command again", ErrRefused)
		}
	}
	for i, v := range replies {
		if err := v.Err(); err != nil && !client.HasCode(err, "MOVED", "ASK", "WRONGTYPE") { // the whole error may quote a key
			return nil, fmt.Errorf("%s %w with %s", strings.Join(commands[i][:min(2, len(commands[i])-1)], " "), ErrRefused, client.Code(err))
		}
	}
	return replies, err
}

// load replaces the numbers of keys in the weights with commands per second.
func (p *probe) load(ctx context.Context) error {
	before, err := p.calls()
	if err != nil {
		return err
	}
	began := time.Now()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(loadWindow):
	}
	after, err := p.calls()
	if err != nil {
		return err
	}
	rate := float64(max(after-before, 0)) / time.Since(began).Seconds()
	v, err := p.conn.Ask(replyTime, "LATENCY", "HOTKEYS", strconv.Itoa(hotSlots))
	if err != nil {
		return fmt.Errorf("the load of slots comes from Skein's LATENCY HOTKEYS: %w", err)
	}
	shares := map[int]float64{}
	if len(v.Elems) == 4 {
		for _, e := range v.Elems[3].Elems {
			if len(e.Elems) != 2 {
				continue
			}
			if percent, _ := strconv.ParseFloat(e.Elems[1].Text(), 64); percent >= 0 && percent <= 100 {
				shares[int(e.Elems[0].Int)] = percent / 100
			}
		}
	}
	p.spread(rate, shares)
	return nil
}

func (p *probe) calls() (int64, error) {
	v, err := p.conn.Ask(replyTime, "INFO", "appstats")
	if err == nil && !health.HasAppStats(client.Fields(v.Text())) {
		v, err = p.conn.Ask(replyTime, "INFO", "commandstats")
	}
	calls, _ := health.CommandTotals(client.Fields(v.Text()))
	return calls, err
}

// spread divides a rate among the slots. Hot slots get their shares, and the rest goes by the numbers of keys.
func (p *probe) spread(rate float64, shares map[int]float64) {
	// A full ranking overstates each share by at most its smallest, plus the rounding to 0.1%.
	noise, rest := 0.0, 0.0
	if len(shares) >= hotSlots {
		noise = 1
		for _, share := range shares {
			noise = min(noise, share+0.001)
		}
		for _, share := range shares {
			rest += min(share, noise)
		}
	}
	total, keys := rest, 0.0 // total leaves out hot slots that have moved away
	for i, slot := range p.slots {
		total += max(shares[slot]-noise, 0)
		p.weights[i] += 0.01 // a slot without keys can still get lookups
		keys += p.weights[i]
	}
	if total == 0 { // no command has named a key, so moving slots would move no load
		clear(p.weights)
		return
	}
	for i, slot := range p.slots {
		p.weights[i] = rate * (max(shares[slot]-noise, 0) + rest*p.weights[i]/keys) / total
	}
}
