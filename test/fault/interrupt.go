package fault

import (
	"fmt"
	"slices"
	"time"
)

// handOver moves a group, and lets a fault happen at one point of the move. Often an earlier,
// short fault makes replicas fall behind first, and often another move follows.
func (g *generator) handOver(kind moveKind) {
	group := g.rnd.IntN(groupCount)
	home := group * len(g.Shards) / groupCount
	target := ""
	if len(g.Shards) > 1 && g.rnd.IntN(5) > 0 {
		target = g.Shards[(home+1+g.rnd.IntN(len(g.Shards)-1))%len(g.Shards)][0]
	} else { // the first slots of a new shard
		target = g.newNode()
		g.step(0, "add", target)
		g.step(0, "add", g.newNode(), target)
		g.at += g.upTo(2 * time.Second)
	}
	if kind == byImport {
		g.config("all", fmt.Sprint("cluster-slot-migration-write-pause-timeout ", 2*g.timeout.Milliseconds()+2000))
	}
	all := points
	switch {
	case kind == byKeys:
		all = keyPoints
	case g.safe:
		all = slices.DeleteFunc(slices.Clone(points), func(p string) bool { return p == pointTaking })
	}
	last := max(g.rnd.IntN(len(all)), g.rnd.IntN(len(all))) // most can go wrong at the end
	if g.rnd.IntN(2) == 0 {
		g.hinder(all[g.rnd.IntN(last+1)])
	}
	length := g.interrupt(all[last], kind)
	g.step(0, "move", target, group, kind)
	g.at += length
	if g.rnd.IntN(2) == 0 {
		g.step(g.span(), "move", g.one(target, g.Shards[home][0]), group, g.one("", "keys", "import"))
	}
}

// hinder keeps messages from some nodes of a move, mostly for less than the node timeout.
func (g *generator) hinder(point string) {
	delay, length := g.moment(), g.upTo(g.timeout*5/4)
	side := g.one("target", "target", "source")
	if g.rnd.IntN(4) == 0 {
		g.step(0, "on", point, delay, "pause", side+"-replicas")
		g.step(0, "on", point, delay+length, "resume", side+"-replicas")
		return
	}
	g.step(0, "on", point, delay, g.one("partition", "block"), side, g.one(side+"-replicas", side+"-replicas", side+"-replicas", "source,target"))
	g.step(0, "on", point, delay+length, "repair")
}

// interrupt adds a fault at a point, and returns how long it lasts. Some outlast the time for which
// the source holds its writers back.
func (g *generator) interrupt(point string, kind moveKind) time.Duration {
	delay := g.moment()
	length := []time.Duration{g.upTo(g.timeout / 2), g.span(), g.beyondTimeout(), g.beyondTimeout() + 3*time.Second}[g.rnd.IntN(4)]
	on := func(after time.Duration, words ...any) {
		g.step(0, append([]any{"on", point, delay + after}, words...)...)
	}
	side := g.one("target", "target", "source")
	shard := side + "," + side + "-replicas"
	switch g.rnd.IntN(12) {
	case 0, 1, 2, 3, 4:
		nodes := g.one(side, side, side, shard, side+"-replicas", "source,target")
		on(0, g.one("crash", "power-loss", "power-loss"), nodes)
		on(length, "start", nodes)
	case 5: // the replicas restart with what they had, and the primary without its data
		on(0, g.one("crash", "power-loss"), shard)
		on(0, "delete-files", side, "data")
		on(length/2, "start", side+"-replicas")
		on(length, "start", side)
	case 6:
		on(0, "pause", side)
		on(length, "resume", side)
	case 7, 8:
		on(0, g.one("partition", "partition", "block"), g.one(side, side, shard))
		on(length, "repair")
	case 9:
		on(0, "failover", side, g.one("", "", "force"))
	case 10:
		on(0, "shutdown", side, g.one("", "failover"))
		on(length, "start", side)
	case 11:
		on(0, "send", map[moveKind]string{byMigrateSlots: "source CLUSTER CANCELSLOTMIGRATIONS", byImport: "target CLUSTER MIGRATION CANCEL ALL",
			byKeys: side + " CLIENT KILL TYPE normal"}[kind])
	}
	return length
}

// moment returns how long after a point a fault happens: before the message leaves, while it is on
// its way, or during the next few round trips.
func (g *generator) moment() time.Duration {
	most := []int{0, 1, 1000, 1000, 4000, 20_000}[g.rnd.IntN(6)]
	return time.Duration(min(most, 1+g.rnd.IntN(most+1))) * time.Microsecond
}
