package mixed

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/skeindb/skein/test/proc"
)

// The operator's procedures for a cluster. One that does not fit the layout does nothing.
var clusterProcedures = map[string]func(*site){
	"add-replica":        func(s *site) { s.addReplica(s.newServer(), oneOf(s, s.owners())) },
	"call-off-move":      callOffMove,
	"call-off-scale-out": callOffScaleOut,
	"call-off-timeout":   callOffTimedOutMove,
	"failover":           failOverByHand,
	"fix-move":           fixMove,
	"flush":              flushAll,
	"give-up-primary":    giveUpPrimary,
	"move-replica":       moveReplica,
	"rebuild-primary":    rebuildPrimary,
	"remove-replica":     removeReplica,
	"replace-shard":      replaceShard,
	"reset-replica":      resetReplica,
	"reshard":            reshardOneSlot,
	"restore":            restoreBackup,
	"restore-and-switch": restoreAndSwitch,
	"switch-appendonly":  switchAppendOnly,
	"wipe-replica":       wipeReplica,
}

// installCluster forms three shards, of which two have a replica. The last has all slots without keys.
func installCluster(s *site) {
	s.clustered = true
	for i, slots := range [][2]int{{0, 3}, {4, 7}, {8, 16383}} {
		n := s.newServer()
		command(n, "CLUSTER", "ADDSLOTSRANGE", slots[0], slots[1])
		command(n, "CLUSTER", "SET-CONFIG-EPOCH", i+1)
		s.join(n)
	}
	for _, p := range s.nodes[1:3] {
		s.addReplica(s.newServer(), p)
	}
}

func (s *site) join(n *proc.Node) {
	for _, member := range s.nodes {
		command(n, "CLUSTER", "MEET", "127.0.0.1", member.Port)
	}
	s.nodes = append(s.nodes, n)
	await("a join", s.disagreement)
}

func (s *site) addReplica(n, primary *proc.Node) {
	s.join(n)
	command(n, "CLUSTER", "REPLICATE", primary.Myself().ID)
}

// disagreement returns "" if all nodes list each other, with the same roles and slots.
func (s *site) disagreement() string {
	var first []string
	for _, n := range s.nodes {
		peers, err := n.Peers()
		var lines []string
		for _, p := range peers {
			lines = append(lines, fmt.Sprint(p.ID, p.Primary, slices.DeleteFunc(p.Slots, func(s string) bool { return s[0] == '[' })))
		}
		slices.Sort(lines)
		if first == nil {
			first = lines
		}
		if err != nil || len(lines) != len(s.nodes) || !slices.Equal(lines, first) {
			return fmt.Sprintf("%s lists %v (%v), and %s lists %v", n, lines, err, s.nodes[0], first)
		}
	}
	return ""
}

// clusterTool runs redis-cli --cluster.
func (s *site) clusterTool(verb string, args ...string) {
	args = slices.Concat([]string{"--cluster", verb, s.nodes[0].Addr()}, args, []string{"--cluster-yes"})
	if out, err := proc.Run(s.t, proc.ToolPatience, "", "redis-cli", args...); err != nil {
		giveUp("redis-cli %v: %v\n%s", args, err, out)
	}
}

func (s *site) reshard(from, to *proc.Node, slots int) {
	s.clusterTool("reshard", "--cluster-from", from.Myself().ID, "--cluster-to", to.Myself().ID, "--cluster-slots", fmt.Sprint(slots))
}

func usedSlotsOf(n *proc.Node) (slots []int) {
	me := n.Myself()
	for slot := range usedSlots {
		if me.Serves(slot) {
			slots = append(slots, slot)
		}
	}
	return slots
}

func (s *site) owners() []*proc.Node {
	return s.filter(func(n *proc.Node) bool { return len(usedSlotsOf(n)) > 0 })
}

// twoOwners returns a primary that can spare a slot with keys, and another one.
func (s *site) twoOwners() (from, to *proc.Node) {
	from = oneOf(s, s.filter(func(n *proc.Node) bool { return len(usedSlotsOf(n)) > 1 }))
	return from, oneOf(s, slices.DeleteFunc(s.owners(), func(n *proc.Node) bool { return n == from }))
}

// smallShard returns a primary with few slots, followed by its replicas.
func (s *site) smallShard() []*proc.Node {
	p := oneOf(s, slices.DeleteFunc(s.owners(), func(n *proc.Node) bool { return n.Myself().Serves(usedSlots) }))
	return append([]*proc.Node{p}, s.filter(func(n *proc.Node) bool { return s.primaryOf(n) == p })...)
}

func reshardOneSlot(s *site) {
	from, to := s.twoOwners()
	s.reshard(from, to, 1)
}

// interruptMove opens a slot and moves some or all of its keys, which it returns.
func (s *site) interruptMove() (from, to *proc.Node, slot int, moved []any) {
	from, to = s.twoOwners()
	slot = usedSlotsOf(from)[0]
	command(to, "CLUSTER", "SETSLOT", slot, "IMPORTING", from.Myself().ID)
	command(from, "CLUSTER", "SETSLOT", slot, "MIGRATING", to.Myself().ID)
	moved = command(from, "CLUSTER", "GETKEYSINSLOT", slot, oneOf(s, []int{1, 2, 100})).([]any)
	for _, key := range moved {
		command(from, "MIGRATE", "127.0.0.1", to.Port, key, 0, 30000)
	}
	return from, to, slot, moved
}

func fixMove(s *site) {
	s.interruptMove()
	s.clusterTool("fix")
}

// callOffMove closes a half-moved slot, which gives the moved keys up, and runs fix to be sure.
func callOffMove(s *site) {
	from, to, slot, moved := s.interruptMove()
	for _, n := range s.shuffled([]*proc.Node{from, to}) {
		command(n, "CLUSTER", "SETSLOT", slot, "STABLE")
	}
	for _, key := range moved {
		s.values[key.(string)] = append(s.values[key.(string)], "")
	}
	if s.chance() {
		s.writeAll()
		s.restartSome()
		s.settle()
		s.verify()
	}
	s.clusterTool("fix")
}

// callOffTimedOutMove closes a slot after its MIGRATE has timed out. Clients write before fix runs.
func callOffTimedOutMove(s *site) {
	from, to := s.twoOwners()
	slot := usedSlotsOf(from)[0]
	command(to, "CLUSTER", "SETSLOT", slot, "IMPORTING", from.Myself().ID)
	command(from, "CLUSTER", "SETSLOT", slot, "MIGRATING", to.Myself().ID)
	keys := command(from, "CLUSTER", "GETKEYSINSLOT", slot, 100).([]any)
	to.Freeze()
	from.Do(append([]any{"MIGRATE", "127.0.0.1", to.Port, "", 0, 100, "KEYS"}, keys...)...)
	early := s.chance()
	if early {
		to.Signal(syscall.SIGCONT)
	}
	command(from, "CLUSTER", "SETSLOT", slot, "STABLE")
	to.Signal(syscall.SIGCONT)
	command(to, "CLUSTER", "SETSLOT", slot, "STABLE")

	s.settle()
	s.writeAll()
	s.clusterTool("fix", "--cluster-replace")
}

// callOffScaleOut closes the first slot that was moving to a new node, and removes that node after clients have written.
func callOffScaleOut(s *site) {
	from, _ := s.twoOwners()
	slot, to := usedSlotsOf(from)[0], s.newServer()
	s.join(to)
	s.settle()
	command(to, "CLUSTER", "SETSLOT", slot, "IMPORTING", from.Myself().ID)
	command(from, "CLUSTER", "SETSLOT", slot, "MIGRATING", to.Myself().ID)
	for _, key := range command(from, "CLUSTER", "GETKEYSINSLOT", slot, 1).([]any) {
		command(from, "MIGRATE", "127.0.0.1", to.Port, key, 0, 30000)
	}
	for _, n := range s.shuffled([]*proc.Node{from, to}) {
		command(n, "CLUSTER", "SETSLOT", slot, "STABLE")
	}
	s.writeAll()

	out, err := proc.Run(s.t, proc.ToolPatience, "", "redis-cli", "--cluster", "del-node", s.nodes[0].Addr(), to.Myself().ID)
	if err == nil || !strings.Contains(out, "fix") { // Redis forgets the node, which then refuses its reset
		s.retire(to)
		return
	}
	s.clusterTool("fix")
	if len(usedSlotsOf(to)) == 0 {
		s.deleteNode(to)
	}
}

func failOverByHand(s *site) {
	if replicas := s.replicas(); len(replicas) > 0 {
		n := oneOf(s, replicas)
		command(n, append([]any{"CLUSTER", "FAILOVER"}, oneOf(s, [][]any{nil, {"FORCE"}, {"TAKEOVER"}})...)...)
		awaitTrue("the failover", n.IsPrimary)
	}
}

func moveReplica(s *site) {
	if replicas := s.replicas(); len(replicas) > 0 {
		command(oneOf(s, replicas), "CLUSTER", "REPLICATE", oneOf(s, s.owners()).Myself().ID)
	}
}

func removeReplica(s *site) {
	if replicas := s.replicas(); len(replicas) > 0 {
		s.deleteNode(oneOf(s, replicas))
	}
}

func (s *site) deleteNode(n *proc.Node) {
	s.clusterTool("del-node", n.Myself().ID)
	s.retire(n)
}

// forget tells all nodes to forget some. Where the server allows it, the ban ends after 1 s instead of a minute.
func (s *site) forget(ids ...string) {
	for _, n := range s.nodes {
		n.Do("CONFIG", "SET", "cluster-blacklist-ttl", 1)
	}
	await("CLUSTER FORGET", func() string {
		for _, n := range s.nodes {
			for _, id := range ids {
				if _, err := n.Do("CLUSTER", "FORGET", id); err != nil && !strings.Contains(err.Error(), "Unknown node") {
					return err.Error()
				}
			}
		}
		return s.disagreement()
	})
}

func resetReplica(s *site) {
	if replicas := s.replicas(); len(replicas) > 0 {
		n := oneOf(s, replicas)
		id := n.Myself().ID
		command(n, "CLUSTER", "RESET", "HARD")
		s.nodes = slices.DeleteFunc(s.nodes, func(o *proc.Node) bool { return o == n })
		s.forget(id)
		s.addReplica(n, oneOf(s, s.owners()))
	}
}

// replaceShard moves all slots of a shard to a new primary, and removes the old nodes.
func replaceShard(s *site) {
	shard, heir := s.smallShard(), s.newServer()
	s.join(heir)
	s.settle()
	s.reshard(shard[0], heir, len(usedSlotsOf(shard[0])))
	for _, n := range slices.Backward(shard) {
		s.settle()
		s.deleteNode(n)
	}
}

// giveUpPrimary forgets a shard whose machines have died, and gives its slots to a new, empty node.
func giveUpPrimary(s *site) {
	shard := s.smallShard()
	slots := usedSlotsOf(shard[0])
	for _, slot := range slots {
		for _, key := range command(shard[0], "CLUSTER", "GETKEYSINSLOT", slot, 100).([]any) {
			s.values[key.(string)] = []string{""}
		}
	}
	var ids []string
	for _, n := range slices.Backward(shard) {
		ids = append(ids, n.Myself().ID)
		s.retire(n)
	}
	s.forget(ids...)
	heir := s.newServer()
	s.join(heir)
	for _, slot := range slots {
		command(heir, "CLUSTER", "ADDSLOTS", slot)
	}
}

// rebuildPrimary starts a primary with its data but without nodes.conf. Its replicas boot later, and follow its new ID.
func rebuildPrimary(s *site) {
	shard := s.smallShard()
	p, me := shard[0], shard[0].Myself()
	for _, n := range slices.Backward(shard) {
		n.Stop()
	}
	s.check(os.Remove(p.Path("nodes.conf")))
	s.nodes = s.filter(func(n *proc.Node) bool { return n.Running() })
	for _, n := range s.nodes {
		command(n, "CLUSTER", "FORGET", me.ID)
	}
	boot(p)
	for slot := range usedSlots {
		if me.Serves(slot) && !p.Myself().Serves(slot) { // it has taken those in which it has keys
			command(p, "CLUSTER", "ADDSLOTS", slot)
		}
	}
	for _, n := range s.nodes {
		command(p, "CLUSTER", "MEET", "127.0.0.1", n.Port)
	}
	s.nodes = append(s.nodes, p)
	await("the join", func() string {
		if info, _ := p.ClusterInfo(); info["cluster_state"] != "ok" || info["cluster_known_nodes"] != fmt.Sprint(len(s.nodes)+len(shard)-1) {
			return fmt.Sprint(info)
		}
		return ""
	})
	for _, r := range shard[1:] {
		boot(r)
		awaitTrue("CLUSTER REPLICATE", func() bool {
			_, err := r.Do("CLUSTER", "REPLICATE", p.Myself().ID)
			return err == nil
		})
		s.nodes = append(s.nodes, r)
	}
	s.forget(me.ID)
}
