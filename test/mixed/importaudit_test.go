package mixed

import (
	"fmt"
	"io"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/skeindb/skein/test/proc"
	"github.com/skeindb/skein/test/workload"
)

// importFeeds are the two ways in which an import learns of changes.
var importFeeds = []struct {
	name, says string
	flags      []string
}{
	{"replication", "as a replica", nil},
	{"tracking", "", []string{"--no-replication"}},
}

// forEachFeed runs a test with every kind of origin and both feeds. during imports while change
// runs, and compares the two sides. The import compares nothing itself, so that it cannot repair
// what it has missed.
func forEachFeed(t *testing.T, test func(t *testing.T, from, to *proc.Node, during func(change func()))) {
	forEach(t, func(t *testing.T, r proc.Real) {
		for _, feed := range importFeeds {
			t.Run(feed.name, func(t *testing.T) {
				from, to := proc.StartNode(t, r.Program(t)), proc.StartNode(t, proc.Skein(t))
				test(t, from, to, func(change func()) {
					t.Helper()
					to.Must("FUNCTION", "FLUSH") // --again leaves the libraries of an earlier import
					m := startMoveIn(t, append([]string{"--no-check", "--again", "--yes", "--hold", "1ms", from.Addr(), to.Addr()}, feed.flags...)...)
					m.says(feed.says)
					m.says("Press Enter")
					change()
					io.WriteString(m.stdin, "\n")
					m.end()
					if strings.Contains(m.said(), "Starting over") || strings.Contains(m.said(), "different numbers of keys") {
						t.Errorf("the import started over:\n%s", m.said())
					}
					proc.CompareKeys(t, 16, from, to)
					if diff := workload.ReadStreams(t, to, 16).Diff(workload.ReadStreams(t, from, 16)); diff != "" {
						t.Error(diff)
					}
					if got, want := fmt.Sprint(libraries(to)), fmt.Sprint(libraries(from)); got != want {
						t.Errorf("functions are %s, want %s", got, want)
					}
				})
			})
		}
	})
}

// Goal: an import notices every write command.
// Method: each call of each command's example is the only change of its keys during one import.
func TestImportNoticesEveryWrite(t *testing.T) {
	forEachFeed(t, func(t *testing.T, from, to *proc.Node, during func(func())) {
		known, _ := workload.Commands(t, from)
		conv := workload.Converse(t, 0, from)
		for i, more := 0, true; more; i++ {
			more = false
			during(func() {
				for _, ex := range workload.WriteExamples {
					// After these two all keys may be copied, which would hide any miss.
					if known[ex.Command] && i < len(ex.Calls) && ex.Command != "swapdb" && ex.Command != "pfdebug" {
						conv.Send(ex.Calls[i])
						more = more || i+1 < len(ex.Calls)
					}
				}
			})
		}
		for _, call := range append([]string{"PFDEBUG TODENSE pf", "SWAPDB 0 5", "SWAPDB 5 0"}, workload.TakeAll...) {
			during(func() { conv.Send(call) })
		}
	})
}

// Goal: the target equals the origin after a random workload of all commands, scripts and
// transactions.
func TestImportUnderRandomWorkload(t *testing.T) {
	forEachFeed(t, func(t *testing.T, from, to *proc.Node, during func(func())) {
		from.Must("FUNCTION", "LOAD", workload.RandomLibrary)
		random := workload.NewRandom(t, from, 1, 0, to)
		conn := from.NewClient(random.DB).Conn()
		send := func(r workload.Request) {
			for _, cmd := range r.Commands {
				conn.Process(t.Context(), redis.NewCmd(t.Context(), cmd...)) // many are refused
			}
		}
		copiesAll := regexp.MustCompile("SWAPDB|PFDEBUG") // would hide other misses
		rounds := 2
		if *long {
			rounds = 6
		}
		for round := range rounds {
			for _, r := range random.Fill() {
				send(r)
			}
			during(func() {
				for range 600 {
					if r := random.Next(); round == 0 || !copiesAll.MatchString(fmt.Sprint(r)) {
						send(r)
					}
				}
			})
		}
	})
}

// Goal: as a replica, the import costs the origin no snapshot and does not count for WAIT. If it
// may not be one, it says so and goes on.
func TestImportAsReplica(t *testing.T) {
	forEach(t, func(t *testing.T, r proc.Real) {
		from, to := proc.StartNode(t, r.Program(t), "--repl-diskless-sync-delay", "5"), proc.StartNode(t, proc.Skein(t))
		runAll(from, "XADD jobs 1-1 a b", "ACL SETUSER app on >pw ~* &* +@all -psync")
		m := startMoveIn(t, "--hold", "1ms", from.Addr(), to.Addr())
		m.says("Press Enter")
		runAll(from, "XGROUP CREATE jobs g 0")
		proc.Wait(t, proc.Patience, "the group arrives before the hand-over", func() string {
			if groupsOf(t, to, "jobs") == "" {
				return m.said()
			}
			return ""
		})
		conn := from.Client().Conn()
		conn.Set(t.Context(), "k", "v", 0)
		if n, err := conn.Wait(t.Context(), 1, 1500*time.Millisecond).Result(); n != 0 || err != nil {
			t.Errorf("WAIT = %d, %v, want 0", n, err)
		}
		io.WriteString(m.stdin, "\n")
		m.end()
		if forks := from.InfoInt("stats", "total_forks"); forks != 0 {
			t.Errorf("the origin has forked %d times", forks)
		}
		m = startMoveIn(t, "--now", "--again", "--hold", "1ms", "redis://app:pw@"+from.Addr(), to.Addr())
		m.end()
		m.says("by client tracking, because replication is not possible")
	})
}

// Goal: the import does not claim that the target has everything after the target has lost keys.
func TestImportNoticesLossAtTarget(t *testing.T) {
	for name, tt := range map[string]struct {
		lose  func(to *proc.Node)
		fails string
	}{
		"restart": {lose: func(to *proc.Node) { to.Kill(); to.Start() }},
		"delete":  {lose: func(to *proc.Node) { to.Must("DEL", "a") }},
		"evict": {fails: "has evicted keys", lose: func(to *proc.Node) {
			to.Must("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", 1)
			to.Do("SET", "c", "v")
			to.Must("CONFIG", "SET", "maxmemory", 0)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			from, to := proc.StartNode(t, proc.Redis7.Program(t)), proc.StartNode(t, proc.Skein(t))
			runAll(from, "MSET a 1 b 2")
			m := startMoveIn(t, "--hold", "1ms", from.Addr(), to.Addr())
			m.says("Press Enter")
			tt.lose(to)
			var err error
			proc.Wait(t, proc.ToolPatience, "the end of the import", func() string {
				select {
				case err = <-m.ended:
					return ""
				default:
					io.WriteString(m.stdin, "\n") // again, if it has started over
					return "it has said: " + m.said()
				}
			})
			if (err != nil) != (tt.fails != "") || !strings.Contains(m.said(), tt.fails) {
				t.Fatalf("%v\n%s", err, m.said())
			}
			if err == nil {
				proc.CompareKeys(t, 1, from, to)
			}
			from.Must("SET", "paused", "no longer")
		})
	}
}

// Goal: the import refuses an origin with an open slot, and asks before it undoes clients' writes.
func TestImportRefusals(t *testing.T) {
	real := proc.Redis7.Program(t)
	from, to := proc.StartClusterOf(t, []proc.Program{real, real, real}, 0), proc.StartNode(t, proc.Skein(t))
	refuses := func(says string) {
		t.Helper()
		out, err := proc.Run(t, proc.ToolPatience, "", proc.Binary(t), "import", "--now", "--again", from.Nodes[2].Addr(), to.Addr())
		if err == nil || !strings.Contains(out, says) {
			t.Errorf("%v, want %q in:\n%s", err, says, out)
		}
	}
	const key = "{06S}k" // in slot 0
	from.Nodes[0].Must("SET", key, "old")
	to.Must("SET", key, "new")
	refuses("Other clients have written to the target (SET)")
	from.Nodes[1].Must("CLUSTER", "SETSLOT", 0, "IMPORTING", from.Nodes[0].Myself().ID)
	refuses("slot 0 of the origin is open")
	if got := to.Text("GET", key); got != "new" {
		t.Errorf("the target has %q", got)
	}
}
