package mixed

import (
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/skeindb/skein/test/proc"
	"github.com/skeindb/skein/test/workload"
)

var (
	differentialSeed  = flag.Uint64("seed", 1, "the seed of TestRandomCommandsAgainstRedis88")
	differentialCalls = flag.Int("calls", 30000, "how many calls each part of TestRandomCommandsAgainstRedis88 makes")
)

// notCompared are the commands whose results depend on chance, on the clock, on the layout in memory,
// or on another server, and those that wait.
var notCompared = regexp.MustCompile(`rand|spop|^[hsz]?scan|ttl$|^dump|^restore|^object|^migrate|^wait|^move|^b[lrz]|^arinfo|^pfdebug|^sort`)

// Goal: Skein and Redis 8.8 give the same replies and hold the same data, and each follows the other.
// Method: both get the same seeded calls, made from Redis's COMMAND DOCS, and each has a replica of the
// other kind. Each part uses fewer commands, so that its values grow between deletions.
func TestRandomCommandsAgainstRedis88(t *testing.T) {
	if !*long {
		t.Skip("Redis 8.8 is tried with -long (make mixed)")
	}
	for name, only := range map[string]string{"all": "", "streams": "^x", "arrays": "^ar", "hashes": "^h", "sorted sets": "^z|^sadd",
		"strings": "^(m?set|m?get|incr|decr|delex|digest|append|bit|lcs|pexpiretime)"} {
		t.Run(name, func(t *testing.T) {
			want := regexp.MustCompile(only)
			compareRandomCalls(t, func(name string) bool { return want.MatchString(name) && !notCompared.MatchString(name) })
		})
	}
}

func compareRandomCalls(t *testing.T, want func(name string) bool) {
	peer, skein := proc.Redis88.Program(t), proc.Skein(t)
	start := func(p proc.Program, args ...string) *proc.Node {
		return proc.StartNode(t, p, append(args, "--repl-diskless-sync-delay", "0")...)
	}
	theirs, ours := start(peer), start(skein)
	follow := func(p proc.Program, primary *proc.Node) *proc.Node {
		replica := start(p, "--replicaof", "127.0.0.1", fmt.Sprint(primary.Port))
		proc.WaitInStep(t, primary, replica)
		return replica
	}
	// Redis does not pass on every new consumer, so its own replica is the measure for ours.
	ourReplica, theirReplica, reference := follow(skein, theirs), follow(peer, ours), follow(peer, theirs)
	reported := map[string]bool{}
	var history [][]string
	report := func(kind, text, key string) {
		if !reported[kind] {
			reported[kind] = true
			t.Errorf("%s\nafter %s", text, callsWith(history, key))
		}
	}
	both := func(call ...string) (same bool) {
		history = append(history, call)
		a, b := steadyReply(theirs, call), steadyReply(ours, call)
		if a != b && !knownDifference(call, a, b) {
			report(call[0], fmt.Sprintf("%q\nRedis %s\nSkein %s", call, a, b), keyOf(call))
		}
		return a == b
	}
	compareData := func() {
		check := func(what string, got, want *proc.Node) {
			if diff := workload.ReadContents(t, got, 1).Diff(workload.ReadContents(t, want, 1)); diff != "" {
				report(what, what+": "+diff, strings.Fields(diff)[6])
			}
		}
		check("Skein against Redis", ours, theirs)
		for primary, replicas := range map[*proc.Node]int{theirs: 2, ours: 1} {
			primary.Must("SET", "last", len(history))
			primary.Must("WAIT", replicas, proc.Patience.Milliseconds())
		}
		check("Skein as a replica", ourReplica, reference)
		check("Redis as a replica", theirReplica, ours)
	}
	calls := workload.NewCalls(t, theirs, *differentialSeed, want)
	for range *differentialCalls {
		call := calls.Next()
		if call[0] == "xadd" && len(call) > 1 {
			both("xadd", call[1], workload.FutureMs+"-1", "first", "entry")
		}
		if same := both(call...); same && len(history) < 500 {
			continue
		} else if same {
			compareData()
		}
		both("flushall")
		history = nil
	}
	for _, replica := range []*proc.Node{ourReplica, theirReplica} {
		if n := replica.InfoInt("stats", "unexpected_error_replies"); n > 0 {
			t.Errorf("%s has refused %d commands of its primary:\n%s", replica, n, regexp.MustCompile(`.*CRITICAL.*`).FindString(replica.Log()))
		}
	}
}

// keyOf returns the first key of a call.
func keyOf(call []string) string {
	return regexp.MustCompile(`\b[a-z-]+[01]\b`).FindString(strings.Join(call, " "))
}

// callsWith returns the calls that name a key, as text.
func callsWith(history [][]string, key string) string {
	var lines []string
	for _, call := range history {
		if slices.Contains(call, key) {
			lines = append(lines, strings.Join(call, " "))
		}
	}
	return strings.Join(lines, "; ")
}

var lag = regexp.MustCompile(`"lag" ":-?\d+"`)

// knownDifference reports whether two replies differ as docs/reference/compatibility.md says.
func knownDifference(call []string, theirs, ours string) bool {
	const badRegexp = "-ERR invalid regular expression"
	switch call[0] {
	case "argrep":
		return strings.HasPrefix(theirs, badRegexp) && strings.HasPrefix(ours, badRegexp)
	case "xinfo": // after a wrong ENTRIESREAD, Redis can report a lag below 0 or above the stream's length
		return lag.ReplaceAllString(theirs, "") == lag.ReplaceAllString(ours, "")
	}
	return false
}

// steadyReply runs a call and returns its reply without what may differ between equal servers.
func steadyReply(n *proc.Node, call []string) string {
	args := make([]any, len(call))
	for i, a := range call {
		args[i] = a
	}
	reply, err := n.Do(args...)
	if err == redis.Nil {
		return "nil"
	} else if err != nil {
		return "-" + err.Error()
	}
	list, _ := reply.([]any)
	byText := func(a, b any) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) }
	switch call[0] {
	case "smembers", "sinter", "sunion", "sdiff", "hkeys", "hvals", "hgetall", "keys":
		slices.SortFunc(list, byText)
	}
	return fmt.Sprintf("%q", steady(call[0], reply))
}

// unsteadyFields are the fields of XINFO that are idle times, describe memory, or appear in Skein only
// while a stream uses their feature.
var unsteadyFields = regexp.MustCompile(`^(idle|inactive|radix-tree-|idmp-|pids-|iids-|nacked-count)`)

// steady returns a reply without idle times and without times that count from now.
func steady(command string, reply any) any {
	switch v := reply.(type) {
	case int64:
		now, year := time.Now().UnixMilli(), 365*24*time.Hour.Milliseconds()
		if ms := max(v, 0); ms > now-year && ms < now+year || ms > (now-year)/1000 && ms < (now+year)/1000 {
			return "about now"
		}
		return fmt.Sprint(":", v)
	case []any:
		var out []any
		for i := 0; i < len(v); i++ {
			name, _ := v[i].(string)
			_, isNumber := v[i].(int64)
			switch {
			case command == "xinfo" && unsteadyFields.MatchString(name):
				i++
			case (command == "xpending" || command == "xreadgroup") && len(v) == 4 && i == 2 && isNumber && v[i] != int64(-1):
			default:
				out = append(out, steady(command, v[i]))
			}
		}
		return out
	}
	return fmt.Sprint(reply)
}
