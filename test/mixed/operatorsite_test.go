package mixed

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/skeindb/skein/test/proc"
	"github.com/skeindb/skein/test/workload"
)

// usedSlots is how many slots have keys. They are the lowest, which redis-cli moves first.
const usedSlots = 12

// A site is the servers that the operator looks after, and what their keys should be.
type site struct {
	t          *testing.T
	program    proc.Program
	dice       *rand.Rand
	clustered  bool
	logsWrites bool // appendonly yes
	nodes      []*proc.Node
	removed    []*proc.Node        // stopped, with their files
	values     map[string][]string // by key, the values that it may have; "" for none
	writes     int
	checks     int // how often verify has passed
}

// trouble is the panic that ends a run. Redis may get into it too, so it does not fail the test by itself.
type trouble string

func giveUp(format string, args ...any) { panic(trouble(fmt.Sprintf(format, args...))) }

// await is proc.Wait for conditions that Redis may miss.
func await(what string, missing func() string) {
	for end := time.Now().Add(proc.Patience); ; time.Sleep(50 * time.Millisecond) {
		if why := missing(); why == "" {
			return
		} else if time.Now().After(end) {
			giveUp("%s: %s", what, why)
		}
	}
}

func awaitTrue(what string, ok func() bool) {
	await(what, func() string {
		if ok() {
			return ""
		}
		return "it does not happen"
	})
}

func command(n *proc.Node, args ...any) any {
	reply, err := n.Do(args...)
	if err != nil {
		giveUp("%s: %v: %v", n, args, err)
	}
	return reply
}

func (s *site) chance() bool { return s.dice.IntN(2) == 0 }

// oneOf uses one random number whatever the length of the list.
func oneOf[T any](s *site, list []T) T { return list[int(s.dice.Float64()*float64(len(list)))] }

func (s *site) shuffled(nodes []*proc.Node) []*proc.Node {
	nodes = slices.Clone(nodes)
	rand.New(rand.NewPCG(s.dice.Uint64(), 0)).Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	return nodes
}

// newServer starts a server with a configuration file.
func (s *site) newServer() *proc.Node {
	n := proc.NewNode(s.t, s.program, "--save", "3600 1", "--repl-diskless-sync-delay", "0")
	conf := "appendonly no\n"
	if s.logsWrites {
		conf = "appendonly yes\nappendfsync always\n"
	}
	if s.clustered {
		conf += "cluster-enabled yes\ncluster-node-timeout 5000\n"
	}
	s.check(os.WriteFile(n.Path("redis.conf"), []byte(conf), 0o644))
	n.Program.Args = append(slices.Clone(n.Program.Args), n.Path("redis.conf"))
	boot(n)
	return n
}

func (s *site) check(err error) {
	if err != nil {
		s.t.Helper()
		s.t.Fatal(err)
	}
}

// boot starts a server and waits as a readiness probe does.
func boot(n *proc.Node) {
	n.Launch()
	await(n.String()+" starts", func() string {
		if _, err := n.Do("PING"); err != nil {
			return err.Error()
		}
		return ""
	})
}

func (s *site) eraseData(n *proc.Node) {
	s.check(errors.Join(os.RemoveAll(n.Path("dump.rdb")), os.RemoveAll(n.Path("appendonlydir"))))
}

// retire stops a server that is no longer part of the site. Its machine boots again later.
func (s *site) retire(n *proc.Node) {
	n.Kill()
	s.nodes, s.removed = slices.DeleteFunc(s.nodes, func(o *proc.Node) bool { return o == n }), append(s.removed, n)
}

// primaryOf returns the server that n follows, or nil.
func (s *site) primaryOf(n *proc.Node) *proc.Node {
	port := n.Info("replication")["master_port"]
	if i := slices.IndexFunc(s.nodes, func(p *proc.Node) bool { return strconv.Itoa(p.Port) == port }); i >= 0 {
		return s.nodes[i]
	}
	return nil
}

func (s *site) filter(keep func(*proc.Node) bool) []*proc.Node {
	return slices.DeleteFunc(slices.Clone(s.nodes), func(n *proc.Node) bool { return !keep(n) })
}

func (s *site) primaries() []*proc.Node {
	return s.filter(func(n *proc.Node) bool { return s.primaryOf(n) == nil })
}

func (s *site) replicas() []*proc.Node {
	return s.filter(func(n *proc.Node) bool { return s.primaryOf(n) != nil })
}

// ask sends a command about a key, and follows redirects.
func (s *site) ask(args ...any) (reply string, err error) {
	n, asking := s.primaries()[0], false
	for range 5 {
		pipe := n.Client().Pipeline()
		if asking {
			pipe.Do(s.t.Context(), "ASKING")
		}
		result := pipe.Do(s.t.Context(), args...)
		pipe.Exec(s.t.Context())
		if err = result.Err(); err == nil {
			return fmt.Sprint(result.Val()), nil
		} else if errors.Is(err, redis.Nil) {
			return "", nil
		}
		i := slices.IndexFunc(s.nodes, func(n *proc.Node) bool { return strings.HasSuffix(err.Error(), " "+n.Addr()) })
		if i < 0 {
			break
		}
		n, asking = s.nodes[i], strings.HasPrefix(err.Error(), "ASK")
	}
	return "", err
}

// insist is ask for a client that retries.
func (s *site) insist(args ...any) (reply string) {
	await(fmt.Sprintf("%v", args), func() string {
		var err error
		if reply, err = s.ask(args...); err != nil {
			return err.Error()
		}
		return ""
	})
	return reply
}

var operatorTags = workload.TagsIn(3*usedSlots, 0, usedSlots)

// writeAll changes every key, and deletes a few.
func (s *site) writeAll() {
	for _, tag := range operatorTags {
		for _, key := range []string{"{" + tag + "}a", "{" + tag + "}b"} {
			value := ""
			s.writes++
			if s.writes%7 == 0 {
				s.insist("DEL", key)
			} else {
				value = strconv.Itoa(s.writes)
				s.insist("SET", key, value)
			}
			s.values[key] = []string{value}
		}
	}
	await("replication", s.lagging)
}

// verify reads every key. What a key has once shown, it must keep.
func (s *site) verify() {
	for key, allowed := range s.values {
		got := s.insist("GET", key)
		if !slices.Contains(allowed, got) {
			giveUp("%s is %q, want one of %q", key, got, allowed)
		}
		s.values[key] = []string{got}
	}
	s.checks++
}

// verifyWhole is verify for a site without open slots, where commands with several keys must work too.
func (s *site) verifyWhole() {
	s.verify()
	for _, tag := range operatorTags {
		s.insist("EXISTS", "{"+tag+"}a", "{"+tag+"}b", "{"+tag+"}absent")
	}
	s.checks++
}

// lagging names a server that is not up to date.
func (s *site) lagging() string {
	for _, n := range s.nodes {
		info := n.Info()
		if info["loading"] != "0" || info["aof_rewrite_in_progress"] != "0" || info["aof_rewrite_scheduled"] != "0" || info["rdb_bgsave_in_progress"] != "0" {
			return n.String() + " is busy with its files"
		}
		if p := s.primaryOf(n); info["role"] != "master" &&
			(p == nil || info["master_link_status"] != "up" || info["master_repl_offset"] != p.Info("replication")["master_repl_offset"]) {
			return n.String() + " does not follow a primary"
		}
	}
	return ""
}

func (s *site) settle() {
	if s.clustered {
		await("a healthy cluster", func() string { return cmp.Or(proc.ClusterOf(s.t, s.nodes).Healthy(), s.disagreement()) })
	} else if n := len(s.primaries()); n != 1 {
		giveUp("%d primaries", n)
	}
	await("replication", s.lagging)
}

// restartSome restarts two servers or all, cleanly or by a crash, in turn or together.
func (s *site) restartSome() {
	nodes := s.shuffled(s.nodes)[:oneOf(s, []int{2, len(s.nodes)})]
	crash, together, starts := s.chance(), s.chance(), s.shuffled(nodes)
	s.t.Logf("restarting %v; crash %v, together %v, starts %v", nodes, crash, together, starts)
	for _, n := range nodes {
		if crash && !s.logsWrites {
			command(n, "SAVE")
		}
	}
	for _, n := range nodes {
		if crash {
			n.Kill()
		} else {
			n.Stop()
		}
		if !together {
			boot(n)
			s.settle()
		}
	}
	for _, n := range starts {
		if together {
			boot(n)
		}
	}
}

// bootRemoved lets the removed servers run for a while. They must not change anything.
func (s *site) bootRemoved() {
	if len(s.removed) == 0 {
		return
	}
	s.writeAll()
	for _, n := range s.removed {
		n.Args = append(n.Args, "--cluster-node-timeout", "500") // so that it tries its old members soon
		boot(n)
	}
	time.Sleep(4 * time.Second) // nothing should happen, so there is nothing to wait for
	s.verify()
	s.settle()
	for _, n := range s.removed {
		n.Kill()
	}
	s.removed = nil
}
