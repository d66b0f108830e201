package fault

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/disk/disktest"
)

// A verb is a kind of step. A step that does not apply, such as starting a running node, does
// nothing, so every part of a schedule is a schedule too.
type verb struct {
	usage string // optional arguments are in brackets
	do    func(r *run, args []string)
}

func (v verb) required() int {
	required, _, _ := strings.Cut(v.usage, "[")
	return len(strings.Fields(required))
}

// verbs are the steps of a schedule. docs/dev/fault-test.md describes each.
var verbs map[string]verb

// A move takes the steps that wait for it, so the table refers to itself.
func init() {
	verbs = map[string]verb{
		"crash":      {"NODES", each(func(r *run, n *node, _ []string) { r.kill(n) })},
		"power-loss": {"NODES", each(func(r *run, n *node, _ []string) { r.powerOff(n) })},
		"destroy":    {"NODES", each((*run).destroy)},
		"start":      {"NODES", each(func(r *run, n *node, _ []string) { r.start(n) })},
		"pause":      {"NODES", (*run).pauseNodes},
		"resume":     {"NODES", (*run).resumeNodes},

		"partition": {"NODES [NODES]", func(r *run, args []string) { r.partition(args, true) }},
		"block":     {"NODES [NODES]", func(r *run, args []string) { r.partition(args, false) }},
		"repair":    {"", func(r *run, _ []string) { r.repair() }},
		"lag":       {"NODES DURATION", each((*run).delayInput)},
		"readdress": {"NODES", whileDown(func(r *run, n *node, _ []string) { n.host.SetIP(r.nextIP(n)); n.moved = true })},
		"drift":     {"NODES PERCENT", each(func(_ *run, n *node, args []string) { n.drift = float64(number(args[0])) / 100 })},
		"skew":      {"NODES DURATION", whileDown(func(_ *run, n *node, args []string) { n.skew += duration(args[0]) })},

		"block-port":    {"NODES PORT [out]", each((*run).blockPort)},
		"flap":          {"NODES DOWN UP", each((*run).flap)},
		"start-offline": {"NODES", whileDown((*run).startOffline)},
		"slow-cpu":      {"NODES DURATION", each((*run).slowCPU)},
		"long-command":  {"NODES DURATION", each((*run).longCommand)},
		"slow-pipeline": {"NODES GROUP DURATION", each((*run).sendSlowPipeline)},

		"rate":        {"KB", (*run).limitRates},
		"writes":      {"NODES GROUP KB DURATION", each((*run).offerWrites)},
		"value":       {"NODES GROUP KB", each((*run).offerValue)},
		"messages":    {"NODES PORT COUNT KB", each((*run).offerMessages)},
		"reconnects":  {"NODES GROUP COUNT", each((*run).offerReconnects)},
		"timeouts":    {"NODES GROUP GROUP", each((*run).offerTimeouts)},
		"costly-stop": {"CLIENTS DURATION PORT", (*run).planCostlyStop},

		"slow-disk":    {"NODES DURATION [aof]", each((*run).slowDisk)},
		"hang-disk":    {"NODES [aof]", each(func(r *run, n *node, args []string) { r.slowDisk(n, append([]string{"1h"}, args...)) })},
		"fail-disk":    {"NODES full|fsync|read-only", each(func(_ *run, n *node, args []string) { n.disk.setFailure(args[0]) })},
		"repair-disk":  {"NODES", each(func(_ *run, n *node, _ []string) { n.disk.delay = 0; n.disk.setFailure("") })},
		"truncate":     {"NODES aof|rdb PERCENT", whileDown((*run).truncateFile)},
		"delete-files": {"NODES FILES", whileDown(func(r *run, n *node, args []string) { r.deleteFiles(n, fileSet(args[0])) })},
		"backup":       {"NODES", each((*run).backUp)},
		"restore":      {"NODES FILES", whileDown((*run).restore)},

		"hold":            {"NODES PHASE DURATION", each((*run).holdStep)},
		"shutdown":        {"NODES [failover|nosave]", each((*run).shutdown)},
		"restart":         {"NODES [failover|nosave]", each(func(r *run, n *node, args []string) { r.shutdown(n, args); n.restart = n.up() })},
		"rolling-restart": {"NODES [failover]", queued((*run).restartInTurn)},
		"failover":        {"NODE [force|takeover]", queued((*run).failoverShard)},
		"set":             {"NODES NAME VALUE", queued(func(r *run, n *node, args []string) error { return r.configure(n, args, true) })},
		"set-unsaved":     {"NODES NAME VALUE", queued(func(r *run, n *node, args []string) error { return r.configure(n, args, false) })},
		"save":            {"NODES", queued((*run).save)},
		"send":            {"NODES COMMAND", queued(func(r *run, n *node, args []string) error { _, err := r.command(n, args...); return err })},
		"add":             {"NEW [PRIMARY]", func(r *run, args []string) { r.enqueue(args[0], func() error { return r.add(args[0], args[1:]) }) }},
		"replicate":       {"NODE PRIMARY", queued((*run).replicate)},
		"move":            {"TARGET GROUP [keys|import]", queued((*run).moveGroup)},
		"remove":          {"NODE", queued((*run).remove)},
		"replace":         {"NODE NEW", queued((*run).replace)},
		"share":           {"NODES user|library NAME [VALUE]", each((*run).share)},
		"secret":          {"SECRET", func(r *run, args []string) { r.enqueue("", func() error { return r.changeSecret(args[0]) }) }},
		"archive":         {"", (*run).archive},
		"archive-fault":   {"KIND DURATION", (*run).troubleArchive},
		"on":              {"POINT DELAY STEP", (*run).arm},
		"expect-primary":  {"NODES", (*run).expectPrimary},
		"wait":            {"", func(*run, []string) {}},
	}
}

// take looks at the nodes, and carries out a step.
func (r *run) take(step Step) {
	r.sample()
	r.carryOut(step)
}

func (r *run) carryOut(step Step) {
	r.note("", "> %s", step)
	r.noteStep(step)
	r.queues.note(step, r.now())
	r.noteForModels(step)
	verbs[step.Verb].do(r, step.Args)
	r.noteFaults()
	if step.beginsFault() {
		r.lastFault = Step{r.now(), step.Verb, step.Args}
	}
	if step.Verb != "wait" {
		r.stepAt = r.now()
	}
}

// selected returns the machines of a list that are in use.
func (r *run) selected(list string) []*node {
	return r.filter(func(n *node) bool { return !n.retired && selects(list, n.name) })
}

// each applies f to the nodes that the first argument lists.
func each(f func(r *run, n *node, args []string)) func(*run, []string) {
	return func(r *run, args []string) {
		for _, n := range r.selected(args[0]) {
			f(r, n, args[1:])
		}
	}
}

// whileDown is like each, but skips nodes that are running.
func whileDown(f func(r *run, n *node, args []string)) func(*run, []string) {
	return each(func(r *run, n *node, args []string) {
		if n.process == nil {
			f(r, n, args)
		}
	})
}

// queued is like each, for actions that take time. The operator carries them out in order.
func queued(f func(r *run, n *node, args []string) error) func(*run, []string) {
	return each(func(r *run, n *node, args []string) { r.enqueue(n.name, func() error { return f(r, n, args) }) })
}

func number(text string) int {
	n, err := strconv.Atoi(text)
	if err != nil {
		panic("schedule: " + err.Error())
	}
	return n
}

func duration(text string) time.Duration {
	d, err := time.ParseDuration(text)
	if err != nil {
		panic("schedule: " + err.Error())
	}
	return d
}

// destroy takes a node away for good, unless the cluster cannot do without it.
func (r *run) destroy(n *node, _ []string) {
	if r.expendable(n) {
		r.retire(n)
	}
}

// expendable reports whether a node may lose its identity: no other node has, and its shard has
// another node.
func (r *run) expendable(n *node) bool {
	intact := !slices.ContainsFunc(r.nodes, func(o *node) bool { return o.lost })
	meeting := r.now()-r.layoutAt < 2*r.longestTimeout() // a MEET of its address would pull in the next node there, as in Redis
	if !intact || meeting || r.pending > 0 || len(r.shardOf(n)) < 2 && !r.isWitness(n) {
		r.note(n.name, "is spared: the cluster needs it")
		return false
	}
	n.lost = true
	return true
}

// partition cuts the first list of nodes off from the second, or from all others. Without
// bothWays only what the first ones send is held back.
func (r *run) partition(args []string, bothWays bool) {
	others := r.filter(func(n *node) bool {
		return !n.retired && !selects(args[0], n.name) && (len(args) == 1 || selects(args[1], n.name))
	})
	for _, a := range r.selected(args[0]) {
		for _, b := range others {
			r.cut = true
			if r.net.Cut(a.host, b.host); bothWays {
				r.net.Cut(b.host, a.host)
			}
		}
	}
}

func (r *run) repair() {
	r.cut = false
	r.repairs++
	r.net.Repair()
}

// delayInput delays everything that other nodes send to n, until the end of the run.
func (r *run) delayInput(n *node, args []string) {
	d := duration(args[0])
	r.lag = max(r.lag, d)
	for _, other := range r.selected("all") {
		r.net.Lag(other.host, n.host, d)
	}
}

func (r *run) slowDisk(n *node, args []string) {
	n.disk.delay, n.disk.onlyAOF = duration(args[0]), slices.Contains(args, "aof")
	n.disk.slowest = max(n.disk.slowest, n.disk.delay)
}

func (r *run) truncateFile(n *node, args []string) {
	n.disk.truncate(fileSet(args[0]), number(args[1]))
	n.setFiles(fileSet(args[0]), watermarks{}, watermarks{})
}

func (r *run) deleteFiles(n *node, set fileSet) {
	if set.has("nodes.conf") && !r.expendable(n) {
		return
	}
	n.disk.remove(set)
	n.setFiles(set, watermarks{}, watermarks{})
	if set.has("nodes.conf") { // the machine will start as another node, which takes over its name
		successor := &node{name: n.name, ip: n.ip, host: n.host, disk: n.disk, config: n.config, boots: n.boots, skew: n.skew, replaces: n}
		successor.resetTimes()
		successor.disk.backup = nil
		n.name, n.member, n.retired, n.disk = "old-"+n.name, false, true, &machineDisk{}
		r.nodes, r.byIP[n.ip] = append(r.nodes, successor), successor
	}
}

func (r *run) backUp(n *node, _ []string) {
	b := &backup{at: r.now(), disk: &machineDisk{files: disktest.New()}, rdb: n.rdb, aof: n.aofWritten}
	n.disk.copyTo(b.disk, "all")
	n.disk.backup = b
}

// restore puts outdated files back. A nodes.conf from before the operator changed the layout
// describes another cluster, and is left out.
func (r *run) restore(n *node, args []string) {
	b, set := n.disk.backup, fileSet(args[0])
	if b == nil || set.has("nodes.conf") && (r.layoutAt >= b.at || r.pending > 0 || !n.member) {
		return
	}
	b.disk.copyTo(n.disk, set)
	n.setFiles(set, b.rdb, b.aof)
}
