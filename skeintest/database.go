package skeintest

import (
	"slices"
	"strconv"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
)

// Database reads one database of a node or of a whole cluster, past its users and injected faults.
//
// Reading a paused node waits for Resume, and ends the test after a minute. Value also ends it if the node refuses
// to serve a key that it has, as it does while the cluster is down, or as a replica with safe writes.
type Database struct {
	w      *group
	node   *Node // nil: the whole cluster
	number int
}

// DB returns one of the node's databases. One that no client has used is empty.
func (n *Node) DB(number int) Database { return Database{n.w, n, number} }

// DB returns one of the cluster's databases, sharded or not. One that no client has used is empty.
func (c *Nodes) DB(number int) Database { return Database{c.w, nil, number} }

// Owner returns the primary that has a key, whether or not it exists. For a node's database, it returns that node.
func (d Database) Owner(key string) *Node {
	d.w.t.Helper()
	if d.node != nil {
		return d.node
	}
	var pins hashslot.Pins
	running := slices.IndexFunc(d.w.nodes, func(n *Node) bool { return n.server() != nil && !n.paused() })
	if d.number != 0 && running >= 0 {
		pins = hashslot.PinsOf(d.w.nodes[running].info("cluster"))
	}
	slot := pins.Slot(d.number, []byte(key))
	n := d.w.owners()[slot]
	if n == nil {
		d.w.t.Fatalf("skeintest: Owner(%q): no node has slot %d", key, slot)
	}
	return n
}

// Keys returns the names of all keys, sorted. In a cluster, it leaves out shards whose primary is down.
func (d Database) Keys() []string {
	d.w.t.Helper()
	if d.node != nil {
		if !d.node.uses(d.number) {
			return []string{}
		}
		return sorted(d.node.mustIn(d.number, "KEYS", "*").Elems)
	}
	var keys []string
	owners := d.w.owners()
	for _, n := range d.w.nodes {
		if slices.Contains(owners[:], n) && n.server() != nil {
			keys = append(keys, n.DB(d.number).Keys()...)
		}
	}
	slices.Sort(keys)
	return keys
}

// Value returns what a key holds, nil if there is none:
//
//	string         string
//	list           []string
//	set            []string, sorted
//	hash           map[string]string
//	sorted set     []string, by rank: member, score, member, score ...
//	stream         []map[string]string, each entry's fields, and its id as ""
//	array          map[string]string, from decimal index to element
//	JSON           string, the compact text of the document
//	time series    []string, by time: timestamp, value, timestamp, value ...
//	vector set     map[string][]string, from element to the components that VEMB returns
//	suggestions    map[string]string, from suggestion to its payload
//	top-k          []string, by falling count: item, count, item, count ...
//
// Bloom and cuckoo filters, count-min sketches and t-digests do not keep their items. For them, Value returns the
// fields of BF.INFO, CF.INFO, CMS.INFO or TDIGEST.INFO as a map[string]string.
func (d Database) Value(key string) any {
	d.w.t.Helper()
	n := d.Owner(key)
	if !n.uses(d.number) {
		return nil
	}
	read := func(command string, args ...string) resp.Reply {
		d.w.t.Helper()
		return n.mustIn(d.number, append([]string{command, key}, args...)...)
	}
	reply, err := n.doIn(d.number, "TYPE", key)
	if err != nil {
		if d.node != nil && client.HasCode(err, "MOVED") && !slices.Contains(d.Keys(), key) {
			return nil
		}
		d.w.t.Fatalf("skeintest: Value(%q): %v does not serve the key: %v", key, n, err)
	}
	switch kind := reply.Text(); kind {
	case "none":
		return nil
	case "string":
		return read("GET").Text()
	case "list":
		return texts(read("LRANGE", "0", "-1").Elems)
	case "set":
		return sorted(read("SMEMBERS").Elems)
	case "hash":
		return pairs(read("HGETALL").Elems)
	case "zset":
		return texts(read("ZRANGE", "0", "-1", "WITHSCORES").Elems)
	case "stream":
		var entries []map[string]string
		for _, e := range read("XRANGE", "-", "+").Elems {
			fields := pairs(e.Elems[1].Elems)
			fields[""] = e.Elems[0].Text()
			entries = append(entries, fields)
		}
		return entries
	case "array":
		return pairs(flatten(read("ARSCAN", "0", "18446744073709551614").Elems))
	case "ReJSON-RL":
		return read("JSON.GET").Text()
	case "TSDB-TYPE":
		return texts(flatten(read("TS.RANGE", "-", "+").Elems))
	case "vectorset":
		vectors := map[string][]string{}
		for _, name := range texts(read("VRANGE", "-", "+", "-1").Elems) {
			vectors[name] = texts(read("VEMB", name).Elems)
		}
		return vectors
	case "trietype0":
		return pairs(read("FT.SUGGET", "", "WITHPAYLOADS", "MAX", "2147483647").Elems)
	case "TopK-TYPE":
		return texts(read("TOPK.LIST", "WITHCOUNT").Elems)
	case "MBbloom--":
		return pairs(read("BF.INFO").Elems)
	case "MBbloomCF":
		return pairs(read("CF.INFO").Elems)
	case "CMSk-TYPE":
		return pairs(read("CMS.INFO").Elems)
	case "TDIS-TYPE":
		return pairs(read("TDIGEST.INFO").Elems)
	default:
		d.w.t.Fatalf("skeintest: Value(%q): a value of type %s", key, kind)
		return nil
	}
}

// uses reports whether a database may have keys on the node. A cluster node refuses to select one that it has never used.
func (n *Node) uses(db int) bool {
	n.w.t.Helper()
	return db == 0 || n.info("keyspace")["db"+strconv.Itoa(db)] != ""
}

func (n *Node) info(section string) map[string]string {
	n.w.t.Helper()
	return client.Fields(n.must("INFO", section).Text())
}

func sorted(all []resp.Reply) []string {
	out := texts(all)
	slices.Sort(out)
	return out
}

func flatten(rows []resp.Reply) (all []resp.Reply) {
	for _, row := range rows {
		all = append(all, row.Elems...)
	}
	return all
}
