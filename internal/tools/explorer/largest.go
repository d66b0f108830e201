package explorer

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/health"
	"github.com/skeindb/skein/internal/tools/keysize"
)

// SlotQuery is a range of slots, both ends included.
type SlotQuery struct{ First, Last int }

// SlotKeys are the largest keys of some slots, in all databases.
type SlotKeys struct {
	Measured int       `json:"measured"`
	Denied   int       `json:"denied"` // keys that could not be measured
	Largest  []SlotKey `json:"largest"`
	Warnings []string  `json:"warnings"`
}

// SlotKey is a key with its place.
type SlotKey struct {
	Key
	DB   int `json:"db"`
	Slot int `json:"slot"`
}

const slotsTime = 20 * time.Second

// LargestInSlots measures the keys of some slots.
func (u *User) LargestInSlots(ctx context.Context, q SlotQuery) (found SlotKeys, err error) {
	picture := u.link(ctx, 0).picture
	if !picture.Cluster || q.First < 0 || q.First > q.Last || q.Last >= health.SlotCount {
		return found, errors.New("this needs a cluster, and a range of its slots")
	}
	databases, end := []int{0}, time.Now().Add(slotsTime)
	for _, s := range picture.Shards {
		n := picture.Nodes[s.Primary]
		if databases = slices.AppendSeq(databases, n.Databases()); s.Count > 0 && !n.Up {
			found.Warnings = append(found.Warnings, "Some databases may be missing, because "+n.Addr+" has not listed its own.")
		}
	}
	slices.Sort(databases)
	for _, db := range slices.Compact(databases) {
		if slot, unsharded := picture.Pins()[db]; unsharded && !q.has(int(slot)) {
			continue
		}
		l := u.openAll(ctx, db)
		for _, n := range l.sources() {
			if err := found.add(l, n, q, end); err != nil {
				found.Warnings = append(found.Warnings, leftOut(n, fmt.Errorf("database %d: %w", db, err)))
			}
		}
		l.close()
	}
	slices.SortStableFunc(found.Largest, func(a, b SlotKey) int { return largerFirst(a.Key, b.Key) })
	found.Largest = found.Largest[:min(len(found.Largest), largestKeys)]
	return found, ctx.Err()
}

func (q SlotQuery) has(slot int) bool { return q.First <= slot && slot <= q.Last }

// add measures the keys at one source. The proxy scans slot by slot, and its cursor ends in the slot's number, so
// it can leave out the other slots.
func (found *SlotKeys) add(l *link, n *health.Node, q SlotQuery, end time.Time) error {
	cursor, pins := "0", l.picture.Pins()
	if _, unsharded := pins[l.db]; l.proxied && !unsharded {
		cursor = strconv.Itoa(q.First)
	} else if !l.proxied && !slices.ContainsFunc(n.Slots(), func(r health.Range) bool { return r[0] <= q.Last && q.First <= r[1] }) {
		return nil
	}
	var largest []Key
	var late error
	for more := true; more && late == nil; {
		keys, next, err := l.weigh(n, cursor, func(name []byte) bool { return q.has(int(pins.Slot(l.db, name))) })
		if err != nil {
			return err
		}
		measured := slices.DeleteFunc(keys, func(k Key) bool { return k.Bytes == nil })
		found.Measured, found.Denied = found.Measured+len(measured), found.Denied+len(keys)-len(measured)
		largest, cursor = keepLargest(append(largest, measured...)), next
		position, _ := strconv.ParseUint(cursor, 10, 64)
		if more = position != 0 && (!l.proxied || int(position%health.SlotCount) <= q.Last); more && time.Now().After(end) {
			late = fmt.Errorf("they could not all be measured in %v", slotsTime)
		}
	}
	largest, err := l.describe(namesOf(largest))
	for _, k := range keepLargest(largest) {
		found.Largest = append(found.Largest, SlotKey{k, l.db, int(pins.Slot(l.db, k.ID))})
	}
	return cmp.Or(err, late)
}

// weigh takes one step of SCAN, and returns the wanted keys with only their ID and Bytes.
func (l *link) weigh(n *health.Node, cursor string, wanted func(name []byte) bool) (keys []Key, next string, err error) {
	if err := l.visit(n); err != nil {
		return nil, "", err
	}
	v, err := l.do("SCAN", cursor, "COUNT", "1000")
	if err != nil {
		return nil, "", err
	}
	names := slices.DeleteFunc(elem(v, 1).Elems, func(name resp.Reply) bool { return !wanted(name.Str) })
	commands := make([][]string, len(names))
	for i, name := range names {
		commands[i] = keysize.UsageCommand(name.Text())
	}
	sizes, err := l.conn.Pipeline(replyTime, commands)
	if err != nil {
		l.close()
		return nil, "", err
	}
	for i, size := range sizes {
		if !size.Null {
			keys = append(keys, Key{ID: names[i].Str, Bytes: integer(size)})
		}
	}
	return keys, elem(v, 0).Text(), nil
}

func largerFirst(a, b Key) int {
	return cmp.Or(cmp.Compare(*b.Bytes, *a.Bytes), bytes.Compare(a.ID, b.ID))
}

// keepLargest returns the largest of the keys that have a size, each once.
func keepLargest(keys []Key) []Key {
	keys = slices.DeleteFunc(keys, func(k Key) bool { return k.Bytes == nil })
	slices.SortFunc(keys, largerFirst)
	var largest []Key
	for _, k := range keys {
		if len(largest) < largestKeys && !slices.ContainsFunc(largest, func(other Key) bool { return bytes.Equal(k.ID, other.ID) }) {
			largest = append(largest, k)
		}
	}
	return largest
}

func namesOf(keys []Key) (names []resp.Reply) {
	for _, k := range keys {
		names = append(names, resp.Reply{Kind: resp.Bulk, Str: k.ID})
	}
	return names
}
