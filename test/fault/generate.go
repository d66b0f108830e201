package fault

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// An ingredient is a kind of episode or of configuration that a generated schedule may contain.
type ingredient struct {
	name    string
	setup   func(*generator) // changes the configuration, in some schedules
	episode func(*generator) // adds steps
}

var ingredients = []ingredient{
	{name: "crash", episode: func(g *generator) { g.outage("crash", g.node(), g.beyondTimeout()) }},
	{name: "power-loss", episode: func(g *generator) { g.outage("power-loss", g.node(), g.beyondTimeout()) }},
	{name: "quick-restart", episode: func(g *generator) { g.outage(g.one("crash", "power-loss"), g.nodes(), g.upTo(g.timeout)) }},
	{name: "destroy", episode: func(g *generator) { g.step(0, "destroy", g.node()) }},
	{name: "pause", episode: func(g *generator) { n := g.node(); g.step(0, "pause", n); g.step(g.span(), "resume", n) }},
	{name: "pause-shard", episode: (*generator).pauseShard},
	{name: "pause-all", episode: func(g *generator) {
		g.step(0, "pause all")
		g.step(g.span(), "resume all")
		g.step(2*time.Second, "wait")
	}},
	{name: "partition", episode: func(g *generator) { g.step(0, "partition", g.nodes()); g.step(g.span(), "repair") }},
	{name: "one-way", episode: (*generator).oneWay},
	{name: "lag", episode: (*generator).lag},
	{name: "slow-disk", episode: func(g *generator) { g.diskFault("slow-disk", g.upTo(g.timeout/4)) }},
	{name: "failing-disk", episode: func(g *generator) { g.diskFault("fail-disk", g.one("full", "fsync", "read-only")) }},
	{name: "truncated-files", episode: func(g *generator) { g.damage("truncate", g.one("aof", "aof", "rdb"), g.rnd.IntN(100)) }},
	{name: "missing-files", episode: func(g *generator) { g.damage("delete-files", g.one("data", "data", "rdb", "aof", "nodes.conf", "all")) }},
	{name: "outdated-files", episode: (*generator).outdatedFiles},
	{name: "readdress", episode: func(g *generator) { g.damage("readdress") }},
	{name: "clocks", episode: (*generator).clocks},

	{name: "add-shard", episode: (*generator).addShard},
	{name: "reshard", episode: func(g *generator) { g.reshard("") }},
	{name: "reshard-keys", episode: func(g *generator) { g.reshard("keys") }},
	{name: "reshard-import", episode: func(g *generator) { g.reshard("import") }},
	{name: "handover", episode: func(g *generator) { g.handOver(byMigrateSlots) }},
	{name: "handover-keys", episode: func(g *generator) { g.handOver(byKeys) }},
	{name: "handover-import", episode: func(g *generator) { g.handOver(byImport) }},
	{name: "remove", episode: func(g *generator) { g.step(0, "remove", g.node()) }},
	{name: "replace", episode: func(g *generator) { g.step(0, "replace", g.node(), g.newNode()) }},
	{name: "replicate", episode: func(g *generator) { g.step(0, "replicate", g.node(), g.node()) }},
	{name: "failover", episode: func(g *generator) { g.step(0, "failover", g.node()) }},
	{name: "forced-failover", episode: func(g *generator) { g.step(0, "failover", g.node(), g.one("force", "takeover")) }},
	{name: "config-set", episode: func(g *generator) { g.step(0, g.one("set", "set", "set-unsaved"), g.one("all", g.node()), g.setting()) }},
	{name: "save", episode: func(g *generator) { g.step(0, g.one("save "+g.nodes(), "send "+g.nodes()+" BGREWRITEAOF")) }},
	{name: "rolling-restart", episode: func(g *generator) { g.step(0, "rolling-restart", g.one("all", g.shard()), g.one("", "failover")) }},
	{name: "full-restart", episode: (*generator).fullRestart},

	{name: "mixed-settings", setup: func(g *generator) { g.config(g.nodes(), g.setting()); g.config(g.nodes(), g.setting()) }},
	{name: "no-failover", setup: func(g *generator) { g.config(g.node(), "cluster-replica-no-failover yes") }},
	{name: "reads-when-down", setup: func(g *generator) { g.config("all", "cluster-allow-reads-when-down yes") }},
	{name: "users", setup: (*generator).replicationUser},
	{name: "databases", setup: func(g *generator) { g.Databases = [][]int{{0, 1, 2}, {3}}[g.rnd.IntN(2)] }},
	{name: safeWrites}, // decided by the seed, so that other seeds give the same schedule with it and without
	{name: tuning},     // see Schedule.tune
}

// With the ingredient safeWrites every fourth seed has cluster-safe-writes. With AlwaysSafe, which
// is no ingredient, all have.
const (
	safeWrites = "safe-writes"
	AlwaysSafe = "always-safe"
)

// tuning is the ingredient that draws settings. OneMachine, OneReplica and Overload always do.
const tuning = "tuning"

// Ingredients returns the names that Generate accepts.
func Ingredients() (names []string) {
	for _, in := range ingredients {
		names = append(names, in.name)
	}
	return names
}

type generator struct {
	Schedule
	rnd     *rand.Rand
	timeout time.Duration
	at      time.Duration // of the last step
	names   []string
	safe    bool
	small   bool
}

// Generate returns the schedule of a seed, made of the named ingredients.
func Generate(seed uint64, names []string) Schedule {
	g := &generator{Schedule: Schedule{Seed: seed}, rnd: rand.New(rand.NewPCG(seed, 0))}
	s := g.generate(names)
	if slices.Contains(names, tuning) || s.NoExcuses || s.NoFaults {
		s.tune(g.names)
	}
	return s
}

func (g *generator) generate(names []string) Schedule {
	seed := g.Seed
	if slices.Contains(names, Overload) {
		return g.overload()
	}
	if slices.Contains(names, OneReplica) {
		return g.oneReplica(slices.Contains(names, AlwaysSafe) || seed%2 == 0)
	}
	if slices.Contains(names, OneMachine) {
		return g.oneMachine()
	}
	g.safe = slices.Contains(names, AlwaysSafe) || slices.Contains(names, safeWrites) && seed%4 == 0
	g.small = slices.Contains(names, Small)
	g.layOut()
	var episodes []func(*generator)
	if g.small {
		episodes = slices.Clone(smallEpisodes)
	}
	for _, in := range ingredients {
		switch {
		case !slices.Contains(names, in.name) || (in.episode == nil && in.setup == nil):
		case in.episode != nil:
			episodes = append(episodes, in.episode)
		case g.rnd.IntN(4) == 0:
			in.setup(g)
		}
	}
	start := 500*time.Millisecond + g.upTo(3*time.Second)
	for n := 2 + g.rnd.IntN(4); n > 0 && len(episodes) > 0; n-- {
		g.at = start
		episodes[g.rnd.IntN(len(episodes))](g)
		switch g.rnd.IntN(3) {
		case 0: // the next episode overlaps this one
			start += g.upTo(max(g.at-start, 400*time.Millisecond))
		case 1:
			start = g.at + g.upTo(g.timeout)
		default:
			start = g.at + g.beyondTimeout()
		}
	}
	slices.SortStableFunc(g.Steps, func(a, b Step) int { return cmp.Compare(a.At, b.At) })
	return g.Schedule
}

// layOut chooses the nodes, their common settings and the workloads.
func (g *generator) layOut() {
	shards := []int{3, 3, 3, 3, 3, 3, 3, 3, 3, 4, 2, 1}[g.rnd.IntN(12)]
	if g.small {
		shards = 0
		g.layOutSmall()
	}
	for range shards {
		var shard []string
		sizes := []int{1, 2, 2, 2, 2, 3}
		if g.safe {
			sizes[0] = 3
		}
		for range sizes[g.rnd.IntN(6)] {
			shard = append(shard, g.newNode())
		}
		g.Shards = append(g.Shards, shard)
	}
	g.timeout = time.Duration(1+g.rnd.IntN(2)) * time.Second
	g.config("all", fmt.Sprint("cluster-node-timeout ", g.timeout.Milliseconds()))
	if persistence := g.one("rdb", "none", "everysec", "everysec", "always", "no"); persistence == "none" {
		g.config("all", `save ""`)
	} else if persistence != "rdb" {
		g.config("all", "appendonly yes")
		g.config("all", "appendfsync "+persistence)
	}
	if g.rnd.IntN(3) == 0 {
		g.config("all", g.setting())
	}
	for _, name := range slices.Sorted(maps.Keys(workloads)) {
		if name == "queue" || name == "records" { // one is only for runs that may lose no write, and tune adds the other
			continue
		}
		if name == "history" && g.safe || name != "history" && (name == "strings" || g.rnd.IntN(3) > 0) {
			g.Clients = append(g.Clients, name)
		}
	}
	if g.safe {
		g.config("all", "cluster-safe-writes yes")
		g.config("all", "notify-keyspace-events E$")
		g.config("all", "cluster-safe-alone "+g.one("no", "no", "yes"))
		if g.rnd.IntN(3) == 0 {
			g.config("all", "appendonly yes")
			g.config("all", "appendfsync always")
		}
	}
}

// setting returns a durability or cluster setting that can be changed at run time.
func (g *generator) setting() string {
	return g.one("appendonly yes", "appendonly no", "appendfsync always", "appendfsync everysec", "appendfsync no",
		`save ""`, "save 2 1", "no-appendfsync-on-rewrite yes", "aof-use-rdb-preamble no", "auto-aof-rewrite-min-size 4kb",
		"repl-diskless-load swapdb", "repl-diskless-sync no", "repl-diskless-sync-delay 1", "repl-rdb-channel yes", "repl-backlog-size 16kb", "repl-backlog-ttl 1",
		fmt.Sprint("cluster-node-timeout ", g.timeout.Milliseconds()*3/2), "cluster-replica-validity-factor 0",
		"cluster-require-full-coverage no", "cluster-allow-replica-migration no", "cluster-crash-detection refused")
}

// replicationUser makes nodes log in to each other with the rights that Redis's documentation
// gives a replica, or with a few more.
func (g *generator) replicationUser() {
	g.config("all", "user repl on >secret +psync +replconf +ping"+g.one("", " +info", " +info +cluster +select"))
	g.config("all", "masteruser repl")
	g.config("all", "masterauth secret")
}

func (g *generator) outage(verb, nodes string, length time.Duration) {
	g.step(0, verb, nodes)
	g.step(length, "start", nodes)
}

// pauseShard pauses the nodes of a shard together, and resumes them one by one.
func (g *generator) pauseShard() {
	shard := g.shard()
	g.step(0, "pause", shard)
	for n := range strings.SplitSeq(shard, ",") {
		g.step(g.span(), "resume", n)
	}
}

func (g *generator) oneWay() {
	if g.rnd.IntN(2) == 0 {
		g.step(0, "block", g.nodes())
	} else {
		g.step(0, "block", strings.Join(g.names[g.rnd.IntN(len(g.names)):], ","), g.node())
	}
	g.step(g.span(), "repair")
}

// lag slows links once in a schedule. A round trip stays below half the node timeout, after which
// Redis too replaces a link. A link with a cluster-secret takes twice as many round trips to open.
func (g *generator) lag() {
	if slices.ContainsFunc(g.Steps, func(s Step) bool { return s.Verb == "lag" }) {
		return
	}
	most := g.timeout * 2 / 5
	if g.small {
		most /= 2
	}
	if nodes := g.nodes(); strings.Contains(nodes, ",") {
		g.step(0, "lag", nodes, g.upTo(most/2))
	} else {
		g.step(0, "lag", nodes, g.upTo(most))
	}
}

func (g *generator) diskFault(verb string, how any) {
	nodes := g.nodes()
	g.step(0, verb, nodes, how)
	g.step(g.span(), "repair-disk", nodes)
}

// damage stops nodes, does something to their machines, and starts them again.
func (g *generator) damage(verb string, args ...any) {
	g.damageNodes(g.one(g.node(), g.node(), g.nodes()), verb, args...)
}

func (g *generator) damageNodes(nodes, verb string, args ...any) {
	g.step(0, g.one("crash", "power-loss", "shutdown"), nodes)
	g.step(300*time.Millisecond, append([]any{verb, nodes}, args...)...)
	g.step(g.span(), "start", nodes)
}

func (g *generator) outdatedFiles() {
	n := g.node()
	g.step(0, "backup", n)
	g.at += g.span()
	g.damageNodes(n, "restore", g.one("data", "nodes.conf", "all"))
}

func (g *generator) clocks() {
	if g.rnd.IntN(2) == 0 {
		most := 10
		if g.safe {
			most = 6 // what leases allow for
		}
		g.step(0, "drift", g.nodes(), 1+g.rnd.IntN(most))
	} else {
		g.damage("skew", g.upTo(3*time.Second))
	}
}

func (g *generator) addShard() {
	primary := g.newNode()
	g.step(0, "add", primary)
	if g.rnd.IntN(2) == 0 {
		g.step(0, "add", g.newNode(), primary)
	}
	if g.rnd.IntN(3) > 0 {
		g.step(g.upTo(time.Second), "move", primary, g.rnd.IntN(groupCount), g.one("", "keys", "import"))
	}
}

// reshard moves a group to some shard, and often back to its first one.
func (g *generator) reshard(how string) {
	group := g.rnd.IntN(groupCount)
	g.step(0, "move", g.node(), group, how)
	if g.rnd.IntN(2) == 0 {
		g.step(g.upTo(g.timeout), "move", g.Shards[group*len(g.Shards)/groupCount][0], group, how)
	}
}

func (g *generator) fullRestart() {
	g.step(0, g.one("shutdown", "shutdown", "crash", "power-loss"), "all")
	g.at += 300 * time.Millisecond
	for _, i := range g.rnd.Perm(len(g.names)) {
		g.step(g.upTo(g.timeout/4), "start", g.names[i])
	}
}

// step adds a step some time after the last one.
func (g *generator) step(after time.Duration, words ...any) {
	g.at += after
	fields := strings.Fields(fmt.Sprintln(words...))
	g.Steps = append(g.Steps, Step{g.at, fields[0], fields[1:]})
}

func (g *generator) config(nodes, line string) {
	name, value, _ := strings.Cut(line, " ")
	g.Config = append(g.Config, Setting{nodes, name, value})
}

func (g *generator) one(choices ...string) string { return choices[g.rnd.IntN(len(choices))] }

func (g *generator) upTo(d time.Duration) time.Duration {
	return time.Duration(1+g.rnd.Int64N(d.Milliseconds())) * time.Millisecond
}

// span returns the length of a fault, which may or may not be enough for a failover.
func (g *generator) span() time.Duration { return g.upTo(3 * g.timeout) }

func (g *generator) beyondTimeout() time.Duration { return 2*g.timeout + g.upTo(g.timeout) }

func (g *generator) newNode() string {
	g.names = append(g.names, fmt.Sprint("n", len(g.names)+1))
	return g.names[len(g.names)-1]
}

func (g *generator) node() string { return g.one(g.names...) }

func (g *generator) shard() string { return strings.Join(g.Shards[g.rnd.IntN(len(g.Shards))], ",") }

// nodes returns one node, a shard, or any two or three nodes.
func (g *generator) nodes() string {
	some := slices.Compact(slices.Sorted(slices.Values([]string{g.node(), g.node(), g.node()})))
	return g.one(g.node(), g.node(), g.shard(), strings.Join(some, ","))
}
