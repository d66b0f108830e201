package health

import (
	"cmp"
	"fmt"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/config"
)

// NodeOf returns a running node of which only the memory and the keys are known, from its reply to INFO.
func NodeOf(addr string, info map[string]string) *Node {
	return &Node{Addr: addr, Up: true, Memory: number(info["used_memory"]), MaxMemory: number(info["maxmemory"]), info: info}
}

// Keyspace returns the numbers of keys, and of those with a TTL, by database.
func (n *Node) Keyspace() (keys, expiring map[int]int64) {
	return client.Keyspace(n.info, "keys"), client.Keyspace(n.info, "expires")
}

// OwnPolicies returns the node's database-maxmemory-policy.
func (n *Node) OwnPolicies() config.DatabasePolicies { return ownPolicies(n.info) }

// Policy returns the eviction policy of one of the node's databases.
func (n *Node) Policy(db int) config.EvictionPolicy { return policyOf(n.info, db) }

func ownPolicies(info map[string]string) config.DatabasePolicies {
	own, _ := config.ParseDatabasePolicies(info["database_maxmemory_policy"])
	return own
}

func policyOf(info map[string]string, db int) config.EvictionPolicy {
	p, own := ownPolicies(info)[db]
	if !own {
		p, _ = config.ParseEvictionPolicy(cmp.Or(info["default_maxmemory_policy"], info["maxmemory_policy"]))
	}
	return p
}

// nothingToEvict reports whether the eviction policies in INFO allow no key to be evicted.
func nothingToEvict(info map[string]string) bool {
	expiring := client.Keyspace(info, "expires")
	for db, keys := range client.Keyspace(info, "keys") {
		if p := policyOf(info, db); p != config.NoEviction && keys > 0 && (!p.Volatile() || expiring[db] > 0) {
			return false
		}
	}
	return true
}

// MemoryLimit returns the lower of maxmemory and the room in the node's container, or 0 if there is neither.
func (n *Node) MemoryLimit() int64 {
	if room := n.ContainerRoom(); room > 0 && (n.MaxMemory == 0 || room < n.MaxMemory) {
		return room
	}
	return n.MaxMemory
}

// ContainerRoom returns how much of its container's memory the node's data and buffers may take, or 0 if there is no such limit.
func (n *Node) ContainerRoom() int64 { return number(n.info["mem_container_room"]) }

// ContainerLimit returns the memory limit of the node's container, or 0.
func (n *Node) ContainerLimit() int64 { return number(n.info["mem_container_limit"]) }

// CopiesOfRequest returns how many times the node holds a large request while it runs: as it has arrived, twice for a
// change log that has a reader, and one more for a second kind of reader. Source: the peak of resident memory during a RESTORE.
func (n *Node) CopiesOfRequest() int64 {
	file, replicas := n.info["aof_enabled"] == "1", number(n.info["connected_slaves"]) > 0
	switch {
	case file && replicas:
		return 4
	case file || replicas:
		return 3
	}
	return 1
}

// CountedMemory returns the part of Memory that MemoryLimit applies to.
func (n *Node) CountedMemory() int64 { return n.Memory - number(n.info["mem_not_counted_for_evict"]) }

// IndexMemory returns the bytes of the node's search indexes.
func (n *Node) IndexMemory() int64 { return number(n.info["search_used_memory_indexes"]) }

// EvictionRisk says which node of a primary's shard may evict keys of an unsharded database, or returns "".
// A policy that was chosen for that database is no risk.
func (p *Picture) EvictionRisk(primary *Node, db int) string {
	for _, n := range append([]*Node{primary}, p.Nodes...) {
		_, chosen := n.OwnPolicies()[db]
		if (n == primary || n.Primary == primary.ID) && !chosen && n.MemoryLimit() > 0 && n.Policy(db) != config.NoEviction {
			return fmt.Sprintf("%s can evict keys of the unsharded database %d, such as jobs or their locks, because its maxmemory-policy is %s", n.Addr, db, n.Policy(db))
		}
	}
	return ""
}

// evictableDatabases finds the unsharded databases that a full cache would damage.
func (e *examination) evictableDatabases() {
	for _, db := range e.p.databases() {
		n := e.p.Owner(db.Slot)
		if risk := e.p.EvictionRisk(n, db.Number); risk != "" {
			e.add(remark, n, risk, "To protect the database", e.cluster("unshard --maxmemory-policy noeviction", n.Addr, fmt.Sprint(db.Number)))
		}
	}
}
