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
					if strings.Contains(m.said(), "begins anew") {
						t.Errorf("the import started over:\n%s", m.said())
					}
					proc.CompareKeys(t, 16, from, to)
					if diff := workload.ReadStreams(t, to, 16).Diff(workload.ReadStreams(t, from, 16)); diff != "" {
						t.Error(diff)
					}
					if got, want := fmt.Sprint(libraries(to)), fmt.Sprint(libraries(from)); got != want {
						t.Errorf("functions are %s, want %s", got, want)
					}
					from.Must("CLIENT", "UNPAUSE")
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
