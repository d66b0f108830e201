package health

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/terminal"
)

// This file says what has filled a limit, and how to raise it.

const megabyte = 1 << 20

// raise is a higher value for a limit that each node has by itself, and shows in INFO under the directive's name.
type raise struct {
	directive string
	to        int64
}

func (r raise) command() string {
	if r.to%megabyte == 0 {
		return fmt.Sprintf("CONFIG SET %s %dmb", r.directive, r.to/megabyte)
	}
	return fmt.Sprintf("CONFIG SET %s %d", r.directive, r.to)
}

const (
	moreMemoryAdvice  = "Delete keys or, if the machines of its shard have the memory, put this limit into their configuration files and"
	leakAdvice        = "Look for a client that leaks connections. "
	moreClientsAdvice = "To raise the limit, put it into the configuration files of the shard and"
)

func moreMemory(used int64) raise { return raise{"maxmemory", (used*3/2/megabyte + 1) * megabyte} }

// raiseInShard returns a command line that raises a limit at n, and before that at each other node of its shard that
// has a lower one. Otherwise the trouble would return with the next failover.
func (e *examination) raiseInShard(n *Node, r raise) string {
	var commands []string
	for _, other := range e.othersInShard(n) {
		possible := r.at(other)
		if limit := number(other.info[r.directive]); limit > 0 && limit < possible.to {
			commands = append(commands, e.cli(other, possible.command()))
		}
	}
	return strings.Join(append(commands, e.cli(n, r.command())), " && ")
}

// at returns as much of a raise as a node accepts.
func (r raise) at(n *Node) raise {
	if r.directive == "maxclients" {
		r.to = min(r.to, clientLimitsOf(n.info).files)
	}
	return r
}

// shortOfFiles returns advice for each other node of n's shard whose limit on open files is clearly too low for a raise.
func (e *examination) shortOfFiles(n *Node, r raise) (advice string) {
	for _, other := range e.othersInShard(n) {
		if room := r.at(other).to; room < r.to*9/10 {
			advice += fmt.Sprintf("%s has open files for only %s, so restart it with maxclients %d and a limit of %d open files. ",
				other.title(), terminal.Plural(room, "client"), r.to, filesFor(r.to))
		}
	}
	return advice
}

// othersInShard returns the nodes of n's shard that are up, except n.
func (e *examination) othersInShard(n *Node) (others []*Node) {
	for _, s := range e.p.Shards {
		members := append(slices.Clone(s.Replicas), s.Primary)
		if !slices.Contains(members, slices.Index(e.p.Nodes, n)) {
			continue
		}
		for _, i := range members {
			if other := e.p.Nodes[i]; other != n && other.Up {
				others = append(others, other)
			}
		}
	}
	return others
}

// buffersFill reports whether a node is near or over maxmemory, and its clients take at least half of that. More room for keys would not help then.
func buffersFill(info map[string]string) bool {
	limit := number(info["maxmemory"])
	return limit > 0 && number(info["used_memory"]) > limit/10*9 && number(info["mem_clients_normal"]) >= limit/2
}

func buffersText(info map[string]string) string {
	return fmt.Sprintf("the buffers of its clients take %s, of which %s is output that they have not read, and maxmemory is %s",
		terminal.Size(number(info["mem_clients_normal"])), terminal.Size(number(info["mem_clients_normal_unshared"])), terminal.Size(number(info["maxmemory"])))
}

const buffersAdvice = "End the client with CLIENT KILL, and set maxmemory-clients to prevent this. To find it by its tot-mem"

// askUsers adds section Userstats to s.info if the node is near maxclients. Only Skein has it.
func (s *source) askUsers() error {
	if crowded := s.full || nearMaxClients(s.info); !crowded || s.info["skein_version"] == "" {
		return nil
	}
	v, err := s.tell("INFO", "userstats")
	maps.Copy(s.info, client.Fields(v.Text()))
	return err
}

// clientLimits are the two limits on a node's connections.
type clientLimits struct {
	setting int64 // maxclients
	files   int64 // for how many the limit on open files has room
}

// clientLimitsOf reads them from INFO. Other servers do not tell the second, but refuse a maxclients beyond it.
func clientLimitsOf(info map[string]string) clientLimits {
	return clientLimits{number(info["maxclients"]), cmp.Or(number(info["skein_maxclients_by_files"]), math.MaxInt32)}
}

func (l clientLimits) lowest() int64 { return min(l.setting, l.files) }

// filesBind reports whether a higher maxclients would leave a node with so many clients at or near its limit.
func (l clientLimits) filesBind(clients int64) bool { return l.files < max(l.lowest(), clients)*5/4 }

// remedy says how a node with so many clients can take more. There is no command if that needs more open files.
func (l clientLimits) remedy(clients int64) (advice string, r raise) {
	wanted := 2 * max(l.lowest(), clients)
	if !l.filesBind(clients) {
		return moreClientsAdvice, raise{"maxclients", min(wanted, l.files)}
	}
	wanted = max(wanted, l.setting)
	return fmt.Sprintf("A higher maxclients alone does not help. For more clients, restart the nodes of the shard one by one, with maxclients %d "+
		"and a limit of %d open files (LimitNOFILE for systemd, or ulimit -n).", wanted, filesFor(wanted)), raise{}
}

// filesFor returns a limit on open files that has ample room for so many clients.
func filesFor(clients int64) int64 { return max(2*clients, 1024) }

func nearMaxClients(info map[string]string) bool {
	limit := clientLimitsOf(info).lowest()
	return limit > 0 && number(info["connected_clients"])*10 > limit*9
}

// nearlyFull reports a node that has few connections left.
func (e *examination) nearlyFull(n *Node) {
	limits, command := clientLimitsOf(n.info), ""
	advice, r := limits.remedy(n.Clients)
	if r != (raise{}) {
		advice, command = e.shortOfFiles(n, r)+advice, e.raiseInShard(n, r)
	}
	e.add(atRisk, n, fmt.Sprintf("%s has %d of at most %d clients", n.title(), n.Clients, limits.lowest())+n.mostConnections(), leakAdvice+advice, command)
}

// mostConnections returns a sentence, with a full stop before it, about the user who has the most connections, if that is known.
func (n *Node) mostConnections() (text string) {
	most := int64(0)
	for _, field := range slices.Sorted(maps.Keys(n.info)) {
		user, isRow := strings.CutPrefix(field, "userstat_")
		if open := number(client.Pairs(n.info[field])["connections"]); isRow && open > most {
			most, text = open, fmt.Sprintf(". User %s has %d of its connections", user, open)
		}
	}
	return text
}
