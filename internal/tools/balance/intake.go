package balance

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/tools/health"
	"github.com/skeindb/skein/internal/tools/keysize"
	"github.com/skeindb/skein/internal/tools/terminal"
)

// Intake is a node that is to receive keys, by a slot move, a restore or an import.
type Intake struct {
	Node         *health.Node
	Limit        int64        // 0: none
	Added, Freed int64        // bytes
	Unmovable    int64        // the part of Added that is known to be unable to move to a disk
	Largest      keysize.Size // of the keys of Added, as far as they are known
	LargestFreed int64        // the memory of the largest key of Freed, other than leftovers
	ownUnmovable int64        // Unmovable for the node's own keys that stay; all its memory until they are measured
	// Keys are those from which the node may evict, as far as its policies allow, by database.
	Keys   map[int]Size
	Policy func(db int) config.EvictionPolicy
}

// Size is the bytes of some keys, and of those among them that have a TTL.
type Size struct{ All, Expiring int64 }

// Evictable returns the bytes that a policy can free.
func (s Size) Evictable(policy config.EvictionPolicy) int64 {
	switch {
	case policy == config.NoEviction:
		return 0
	case policy.Volatile():
		return s.Expiring
	}
	return s.All
}

// NewIntake returns a node with its present limit and policies.
func NewIntake(n *health.Node) Intake {
	return Intake{Node: n, Limit: n.MemoryLimit(), ownUnmovable: n.CountedMemory(), Keys: map[int]Size{}, Policy: n.Policy}
}

// Excess returns by how many bytes the node would exceed its limit. It is negative if there is room.
func (in *Intake) Excess() int64 {
	n := in.Node
	excess := n.DataSize() - in.Freed + in.Added + in.transit() - in.Limit - n.DiskRoom()
	if peak := in.peakExcess(); peak > 0 {
		excess = max(excess, peak)
	}
	if !n.UsesDisk() {
		return excess
	}
	return max(excess, in.unmovableExcess())
}

func (in *Intake) unmovableExcess() int64 {
	return in.ownUnmovable + in.Unmovable + in.transit() - in.Limit
}

// LargeKey is the size above which it matters that a key needs more room while it arrives.
const LargeKey = 1 << 20

// transit returns how much of the limit the copies of the largest request take, which may come last. They
// may exceed maxmemory, but not the room in a container.
func (in *Intake) transit() int64 {
	room := in.Node.ContainerRoom()
	if room == 0 || in.requests() <= LargeKey {
		return 0
	}
	return max(in.requests()-max(room-in.Limit, 0), 0)
}

func (in *Intake) requests() int64 { return in.Largest.Request * in.Node.CopiesOfRequest() }

// copies returns the most that the largest key takes beside itself. An unpacked element is freed before the request is logged.
func (in *Intake) copies() int64 { return max(in.Largest.Request+in.Largest.Unpacked, in.requests()) }

// peakExcess is positive if the kernel would kill the node while the largest key arrives. Neither eviction nor a disk
// helps against that, because they make room only between commands.
func (in *Intake) peakExcess() int64 {
	const process = 16 << 20 // what the server takes without any data
	limit := in.Node.ContainerLimit()
	if limit == 0 || in.Largest.Memory <= LargeKey {
		return 0
	}
	most := in.Limit + limit/24 + 8<<20 // a full node also has the holes that its old values leave (memlimit.gapOf)
	others := min(max(in.Node.DataSize()-in.Freed+in.Added-in.Largest.Memory, 0), most)
	garbage := min(in.Largest.Request, max(in.Added-in.Largest.Memory, 0)) // of the request before it
	return process + others + garbage + in.Largest.Memory + in.copies() - limit
}

// describeExceeded names the limit that Excess goes by.
func (in *Intake) describeExceeded() string {
	if in.transit() == 0 {
		return DescribeLimit(in.Node, in.Limit)
	}
	return fmt.Sprintf("%s of %s (a large key takes %s more there while it arrives)",
		containerLimitName, terminal.Size(in.Node.ContainerRoom()), terminal.Size(in.requests()))
}

// checkPeak returns Shortage.Fatal.
func (in *Intake) checkPeak() error {
	if in.peakExcess() <= 0 {
		return nil
	}
	return fmt.Errorf("%s could be killed at its container's memory limit of %s, because a large key takes up to %s at once while it arrives. "+
		"Raise that limit or, if other keys fill the node, lower its maxmemory",
		in.Node.Addr, terminal.Size(in.Node.ContainerLimit()), terminal.Size(in.Largest.Memory+in.copies()))
}

// Shortage returns the excess, and what the node can evict.
func (in *Intake) Shortage() Shortage {
	s := Shortage{Node: in.Node, Added: in.Added, Excess: in.Excess(), Limit: in.describeExceeded(), Fatal: in.checkPeak()}
	keyTooLarge := in.Limit > 0 && in.Largest.Memory > LargeKey && in.Largest.Memory+in.transit() > in.Limit
	if keyTooLarge || s.Fatal != nil || (in.Node.UsesDisk() && in.unmovableExcess() > 0) {
		s.hopeless = true
		return s
	}
	for _, db := range slices.Sorted(maps.Keys(in.Keys)) {
		if bytes := in.Keys[db].Evictable(in.Policy(db)); bytes > 0 {
			s.Evictable += bytes
			s.Databases = append(s.Databases, db)
		}
	}
	return s
}

// Weigh measures every key of the node. Those that are about to go count as Freed, and the others as Keys.
// leftover, which may be nil, reports the keys that go before anything arrives. The node measures those exactly, and
// estimates other large values from some of their elements.
func (in *Intake) Weigh(ctx context.Context, connect Connect, leftover, goes func(db int, key []byte) bool) error {
	const staying, going, goingFirst = 0, 1, 2 // in place of slots
	pr := &probe{node: in.Node, ttls: true, unmovable: in.Node.UsesDisk(), exact: leftover, slotOf: func(db int, key []byte) uint16 {
		switch {
		case !goes(db, key):
			return staying
		case leftover != nil && leftover(db, key):
			return goingFirst
		}
		return going
	}}
	if err := pr.run(ctx, connect, Memory); err != nil {
		return fmt.Errorf("cannot measure the keys of %s: %w", in.Node.Addr, err)
	}
	in.ownUnmovable = 0
	for db, u := range pr.usage {
		in.ownUnmovable += int64(u.unmovable[staying])
		in.Freed += int64(u.all[going] + u.all[goingFirst])
		in.LargestFreed = max(in.LargestFreed, u.largest[going].Memory)
		in.addKeys(db, u.all[staying], u.expiring[staying])
	}
	return nil
}

// Guess takes the place of Weigh at a node that refuses it. All keys count as equally large, and as able to move to a disk.
func (in *Intake) Guess(goes func(db int) bool) {
	in.ownUnmovable = 0
	keys, expiring := in.Node.Keyspace()
	var total int64
	for _, n := range keys {
		total += n
	}
	perKey := float64(in.Node.DataSize()) / float64(max(total, 1))
	for db, n := range keys {
		if goes(db) {
			in.Freed += int64(perKey * float64(n))
		} else {
			in.addKeys(db, perKey*float64(n), perKey*float64(expiring[db]))
		}
	}
}

func (in *Intake) addKeys(db int, all, expiring float64) {
	if had := in.Keys[db]; all > 0 {
		in.Keys[db] = Size{had.All + int64(all), had.Expiring + int64(expiring)}
	}
}

const containerLimitName = "container's memory limit for data"

// LimitName says where a node's memory limit comes from.
func LimitName(n *health.Node) string {
	if n.MemoryLimit() != n.MaxMemory {
		return containerLimitName
	}
	return "maxmemory"
}

// DescribeLimit names a node's memory limit, and its maxdisk, with their sizes.
func DescribeLimit(n *health.Node, limit int64) string {
	text := LimitName(n) + " of " + terminal.Size(limit)
	if n.UsesDisk() {
		text += " (for keys and large collections) or its maxdisk of " + terminal.Size(n.MaxDisk())
	}
	return text
}

// NameDatabases lists databases with their eviction policies.
func NameDatabases(dbs []int, policy func(db int) config.EvictionPolicy) string {
	var names []string
	for _, db := range dbs {
		names = append(names, fmt.Sprintf("database %d (%s)", db, policy(db)))
	}
	return strings.Join(names, ", ")
}
