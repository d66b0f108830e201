package observe

import (
	"fmt"
	"math"
	"runtime/debug"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/data/store"
)

// usageSamples is how many nodes of a value MEMORY USAGE looks at by default.
const usageSamples = 5

// memoryUsage replies with the bytes that a key takes: its record, its index entry, and
// what its value owns.
func memoryUsage(c *command.Ctx) {
	samples := usageSamples
	for args := c.ArgsFrom(3); args.More(); {
		if !args.Is("samples") {
			c.Error(command.ErrSyntax)
			return
		}
		n := args.Int()
		if !args.Done() {
			return
		}
		if n < 0 {
			c.Error(command.ErrSyntax)
			return
		}
		if samples = int(n); n == 0 {
			samples = math.MaxInt
		}
	}
	o := c.Obj(0)
	if !c.Peek(2, o) {
		c.Null()
		return
	}
	c.Int(int64(o.SizeSampled(samples)))
}

func memoryUnmovable(c *command.Ctx) {
	o := c.Obj(0)
	if !c.Peek(2, o) {
		c.Null()
		return
	}
	c.Int(int64(o.UnmovableBytes()))
}

func (ob *Observer) memoryStats(c *command.Ctx) {
	u, info := ob.usage(), ob.collectOthers([]stats.Section{stats.Memory}, c.Global)
	keys := 0
	st := ob.o.Engine.Store
	type dbSize struct{ i, keys, volatile int }
	var dbs []dbSize
	counts := make([]store.Count, st.DBs())
	st.Counts(counts, 0, c.Global)
	for i, n := range counts {
		if n.Keys > 0 {
			keys += n.Keys
			dbs = append(dbs, dbSize{i, n.Keys, n.Volatile})
		}
	}
	m, n := c.Defer(), 0
	num := func(name string, v int64) {
		n++
		c.BulkString(name)
		c.Int(v)
	}
	double := func(name string, v float64) {
		n++
		c.BulkString(name)
		c.Double(v)
	}
	num("peak.allocated", u.peak)
	num("total.allocated", u.used)
	num("startup.allocated", u.startup)
	num("replication.backlog", u.buffers.Backlog)
	num("clients.slaves", u.clients.replicaBytes)
	num("clients.normal", u.clients.normalBytes)
	num("cluster.links", u.buffers.Links)
	num("aof.buffer", u.buffers.AOF)
	num("lua.caches", info.Value("used_memory_scripts_eval").Int())
	num("functions.caches", info.Value("used_memory_functions").Int())
	for _, d := range dbs {
		n++
		c.BulkString("db." + strconv.Itoa(d.i))
		c.Map(3)
		c.BulkString("overhead.hashtable.main")
		c.Int(share(u.index, d.keys, keys))
		c.BulkString("overhead.hashtable.expires")
		c.Int(0) // expiries are stored in the records
		c.BulkString("overhead.hashtable.slot-to-keys")
		c.Int(0) // every slot has its own table
	}
	num("overhead.db.hashtable.lut", u.index)
	num("overhead.total", u.overhead)
	num("keys.count", int64(keys))
	num("keys.bytes-per-key", int64(ratio(u.used-u.startup, int64(keys))))
	num("dataset.bytes", u.dataset)
	double("dataset.percentage", percent(u.dataset, u.used-u.startup))
	double("peak.percentage", percent(u.used, u.peak))
	num("allocator.allocated", u.data)
	num("allocator.active", u.held)
	num("allocator.resident", u.held+u.retained)
	double("allocator-fragmentation.ratio", ratio(u.held, u.data))
	num("allocator-fragmentation.bytes", u.held-u.data)
	double("allocator-rss.ratio", ratio(u.held+u.retained, u.held))
	num("allocator-rss.bytes", u.retained)
	double("rss-overhead.ratio", ratio(u.rss, u.held+u.retained))
	num("rss-overhead.bytes", u.rss-u.held-u.retained)
	double("fragmentation", ratio(u.rss, u.used))
	num("fragmentation.bytes", u.rss-u.used)
	num("go.heap", u.goHeap)
	num("go.total", u.goTotal)
	num(c.Env.Say("replica.fullsync.buffer", "replicas.repl.buffer"), u.buffers.Ahead)
	num("script.VMs", info.Value("used_memory_vm_total").Int())
	num("overhead.db.hashtable.rehashing", ob.o.Heap.Resizing.Bytes.Load())
	num("db.dict.rehashing.count", ob.o.Heap.Resizing.Tables.Load())
	num("allocator.muzzy", 0) // what the system may take back counts as given back
	c.EndMap(m, n)
}

func share(total int64, part, whole int) int64 {
	if whole == 0 {
		return 0
	}
	return int64(math.Round(float64(total) * float64(part) / float64(whole)))
}

// The values from which MEMORY DOCTOR makes a remark.
const (
	doctorLeast    = 5 << 20 // below this, ratios mean nothing
	doctorPeak     = 1.5
	doctorFree     = 1.1
	doctorResident = 1.4
	doctorClients  = 200 << 10 // bytes per client
)

func (ob *Observer) memoryDoctor(c *command.Ctx) {
	u := ob.usage()
	if u.used < doctorLeast {
		c.Verbatim("txt", fmt.Sprintf("Only %s are in use, which is too little to analyze.\n", stats.Human(u.used)))
		return
	}
	var b strings.Builder
	if r := ratio(u.peak, u.used); r > doctorPeak {
		fmt.Fprintf(&b, " * Peak: at its peak the node used %s, %.1f times as much as now. Freed memory is returned to the operating system automatically.\n", stats.Human(u.peak), r)
	}
	if r := ratio(u.held, u.data); r > doctorFree && u.held-u.data > 10<<20 {
		fmt.Fprintf(&b, " * Fragmentation: %s of the allocated pages hold no data (ratio %.2f). New values may reuse this space.\n", stats.Human(u.held-u.data), r)
	}
	if r := ratio(u.rss, u.held+u.retained); r > doctorResident && u.rss-u.held > 10<<20 {
		fmt.Fprintf(&b, " * Resident memory: the process uses %s, %.2f times the size of the data. Go's runtime holds %s of it.\n", stats.Human(u.rss), r, stats.Human(u.goTotal))
	}
	if n := u.clients.Clients; n > 0 && u.clients.normalBytes/int64(n) > doctorClients {
		fmt.Fprintf(&b, " * Clients: their buffers take %s, %s each. Look at CLIENT LIST for large qbuf and omem.\n",
			stats.Human(u.clients.normalBytes), stats.Human(u.clients.normalBytes/int64(n)))
	}
	if b.Len() == 0 {
		b.WriteString("Nothing unusual about this node's memory.\n")
	} else {
		c.Verbatim("txt", "Possible memory problems on this node:\n\n"+b.String())
		return
	}
	c.Verbatim("txt", b.String())
}

func (ob *Observer) memoryMallocStats(c *command.Ctx) {
	s := ob.o.Heap.Stats()
	var b strings.Builder
	fmt.Fprintf(&b, "allocator    skein-%s\n", ob.o.Build)
	fmt.Fprintf(&b, "region       %s reserved, used up to %s\n", stats.Human(s.Reserved), stats.Human(s.Top))
	fmt.Fprintf(&b, "used         %s (%d bytes)\n", stats.Human(s.Used), s.Used)
	for p := range s.ByPurpose {
		fmt.Fprintf(&b, "  %-10s %s (%d bytes)\n", mem.Purpose(p), stats.Human(s.ByPurpose[p]), s.ByPurpose[p])
	}
	fmt.Fprintf(&b, "held         %s in pages\n", stats.Human(s.Held))
	fmt.Fprintf(&b, "retained     %s to be given back\n", stats.Human(s.Retained))
	fmt.Fprintf(&b, "shards       %d\n", s.Shards)
	heap, total := goMemory()
	fmt.Fprintf(&b, "go heap      %s live, %s in all\n", stats.Human(heap), stats.Human(total))
	c.Verbatim("txt", b.String())
}

func (ob *Observer) memoryPurge(c *command.Ctx) {
	ob.o.Heap.Trim()
	debug.FreeOSMemory()
	ob.processMemory.forget()
	c.OK()
}

func memoryHelp(c *command.Ctx) {
	c.Help("DOCTOR",
		"    Report possible memory problems.",
		"MALLOC-STATS",
		"    Statistics of the allocator.",
		"PURGE",
		"    Return free memory to the operating system.",
		"STATS",
		"    Return a breakdown of the memory use.",
		"UNMOVABLE <key>",
		"    Return the bytes of <key> and its value that stay in memory with maxdisk.",
		"USAGE <key> [SAMPLES <count>]",
		"    Return the bytes used by <key> and its value. For a list or stream, <count> nodes",
		"    are sampled (default: 5, 0: all). For other types the result is exact.")
}
