package mixed

import (
	"errors"
	"flag"
	"fmt"
	"reflect"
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
	differentialSeeds = flag.Uint64("seeds", 1, "how many seeds it tries, from that one on")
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
	forEachPart(t, compareRandomCalls)
}

// forEachPart runs a comparison for each selection of commands.
func forEachPart(t *testing.T, compare func(t *testing.T, want func(name string) bool)) {
	for name, only := range map[string]string{"all": "", "streams": "^x", "arrays": "^ar", "hashes": "^h", "sorted sets": "^z|^sadd",
		"strings": "^(m?set|m?get|incr|decr|delex|digest|append|bit|lcs|pexpiretime)"} {
		t.Run(name, func(t *testing.T) {
			want := regexp.MustCompile(only)
			compare(t, func(name string) bool { return want.MatchString(name) && !notCompared.MatchString(name) })
		})
	}
}

// seededCalls returns the calls of a seed.
func seededCalls(t *testing.T, n *proc.Node, seed uint64, count int, want func(name string) bool) (all [][]string) {
	calls := workload.NewCalls(t, n, seed, want)
	for range count {
		call := calls.Next()
		if repliesTwice(call) {
			continue
		}
		if call[0] == "xadd" && len(call) > 1 {
			all = append(all, []string{"xadd", call[1], workload.FutureMs + "-1", "first", "entry"})
		}
		all = append(all, call)
	}
	return all
}

// repliesTwice reports whether Redis 8.8 may answer a call with a value and then an error, after which no
// reply belongs to its call: SET with GET and a digest of the wrong length.
func repliesTwice(call []string) bool {
	i := slices.IndexFunc(call, func(arg string) bool { return arg == "IFDEQ" || arg == "IFDNE" })
	return call[0] == "set" && slices.Contains(call, "GET") && i >= 0 && i+1 < len(call) && len(call[i+1]) != 16
}

// firstRound returns the first n calls, or one more if that keeps an XADD together with the first entry of its stream.
func firstRound(calls [][]string, n int) [][]string {
	if n < len(calls) && slices.Contains(calls[n-1], "first") {
		n++
	}
	return calls[:min(n, len(calls))]
}

// roundCalls is how many calls are made between two flushes, at most.
const roundCalls = 500

func compareRandomCalls(t *testing.T, want func(name string) bool) {
	peer, skein := proc.Redis88.Program(t), proc.Skein(t)
	start := func(p proc.Program, args ...string) *proc.Node {
		return proc.StartNode(t, p, append(args, "--repl-diskless-sync-delay", "0")...)
	}
	theirs, ours := start(peer), start(skein)
	follow := func(p proc.Program, primary *proc.Node) *proc.Node {
		replica := start(p, "--replicaof", "127.0.0.1", fmt.Sprint(primary.Port))
		proc.WaitForSync(t, primary, replica)
		return replica
	}
	// Redis does not pass on every new consumer, so its own replica is the measure for ours.
	ourReplica, theirReplica, reference := follow(skein, theirs), follow(peer, ours), follow(peer, theirs)
	reported := map[string]bool{}
	var history [][]string
	var seed uint64
	var refusedByRedis int64
	report := func(kind, text, key string) {
		if !reported[kind] {
			reported[kind] = true
			t.Errorf("seed %d: %s\nafter %s", seed, text, callsWith(history, key))
		}
	}
	renewReplica := func() {
		ourReplica.Kill()
		theirs.Must("FLUSHALL")
		ourReplica = follow(skein, theirs)
	}
	compareData := func() {
		read := func(n *proc.Node) workload.Contents { return workload.ReadContents(t, n, 1) }
		check := func(what string, got, want workload.Contents) {
			if diff := got.Diff(want); diff != "" {
				report(what, what+": "+diff, strings.Fields(diff)[6])
			}
		}
		ours.Must("DEBUG", "RELOAD") // Skein must load whatever commands can make
		ourData := read(ours)
		check("Skein against Redis", ourData, read(theirs))
		for primary, replicas := range map[*proc.Node]int{theirs: 2, ours: 1} {
			primary.Must("SET", "last", len(history))
			primary.Must("DEL", "last")
			primary.Must("WAIT", replicas, proc.Patience.Milliseconds())
		}
		// Redis sometimes sends commands that even its own replica refuses. Skein then asks for a full sync,
		// so the test goes on with a new replica.
		if refused := reference.InfoInt("stats", "unexpected_error_replies"); refused > refusedByRedis {
			refusedByRedis = refused
			renewReplica()
			return
		}
		referenceData := read(reference)
		check("Skein as a replica", read(ourReplica), referenceData)
		if got := read(theirReplica); got.Diff(ourData) != "" {
			check("Redis as a replica", got, withEntriesRead(ourData, referenceData))
		}
	}
	for seed = *differentialSeed; seed < *differentialSeed+*differentialSeeds; seed++ {
		for calls := seededCalls(t, theirs, seed, *differentialCalls, want); len(calls) > 0; calls = calls[len(history):] {
			history = firstRound(calls, roundCalls)
			if i, a, b := firstDifference(history, pipeline(t, theirs, history), pipeline(t, ours, history)); i < 0 {
				compareData()
			} else if history = history[:i+1]; !endsRound(history, b) && strings.Join(history[i], " ") != trimsMore[seed] { // the data may differ from here on
				report(history[i][0], fmt.Sprintf("%q\nRedis %s\nSkein %s", history[i], a, b), keyOf(history[i]))
			} else {
				// Skein's replica refuses the same damaged HyperLogLogs as Skein does.
				theirs.Must("SET", "last", 0)
				theirs.Must("WAIT", 2, proc.Patience.Milliseconds())
				log := ourReplica.Log()
				if n := strings.Count(log, "INVALIDOBJ"); n > 0 && n == strings.Count(log, "== CRITICAL ==") {
					renewReplica()
				}
			}
			theirs.Must("FLUSHALL")
			ours.Must("FLUSHALL")
		}
	}
	for _, replica := range []*proc.Node{ourReplica, theirReplica} {
		if n := replica.InfoInt("stats", "unexpected_error_replies"); n > 0 {
			t.Errorf("%s has refused %d commands of its primary:\n%s", replica, n, regexp.MustCompile(`.*CRITICAL.*`).FindString(replica.Log()))
		}
	}
}

var entriesRead = regexp.MustCompile(`group \S+ at \S+ read \d+ `)

// withEntriesRead returns data with each group's entries-read as it is in replica. They differ only after a
// wrong ENTRIESADDED or ENTRIESREAD: a replica lowers the value to the stream's entries-added.
func withEntriesRead(data, replica workload.Contents) workload.Contents {
	for key, text := range data {
		data[key] = entriesRead.ReplaceAllStringFunc(text, func(group string) string {
			position, _, _ := strings.Cut(group, " read ")
			for _, other := range entriesRead.FindAllString(replica[key], -1) {
				if strings.HasPrefix(other, position+" ") {
					return other
				}
			}
			return group
		})
	}
	return data
}

// trimsMore has, by seed, the calls at which Redis leaves entries that it should trim, because XSETID has
// put them behind deleted ones with greater IDs (docs/reference/compatibility.md).
var trimsMore = map[uint64]string{78: "xtrim stream0 MINID ~ 9999999999999-9 LIMIT 2 DELREF"}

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

// endsRound reports whether the replies to the last of some calls differ for a reason after which the
// data may differ too.
func endsRound(calls [][]string, ours string) bool {
	last, earlier := calls[len(calls)-1], calls[:len(calls)-1]
	switch {
	case strings.HasPrefix(ours, "-INVALIDOBJ"): // Skein checks all of a HyperLogLog, and Redis only what it reads
		return slices.ContainsFunc(earlier, func(call []string) bool {
			return slices.Contains([]string{"append", "setrange", "setbit", "bitfield", "bitop"}, call[0]) && strings.Contains(strings.Join(call, " "), "hyperloglog")
		})
	case strings.HasSuffix(last[0], "expire") && (slices.Contains(last, "GT") || slices.Contains(last, "LT")):
		// The same TTL as before is greater only if the clock has moved on.
		seconds := strings.TrimSuffix(last[2], map[bool]string{true: "000"}[strings.Contains(last[0], "pexpire")])
		return slices.ContainsFunc(earlier, func(call []string) bool {
			return slices.Contains(call, seconds) || slices.Contains(call, seconds+"000")
		})
	}
	return false
}

var lag = regexp.MustCompile(`"lag" ":-?\d+"`)

// harmlessDifference reports whether two replies differ as docs/reference/compatibility.md says.
func harmlessDifference(call []string, theirs, ours string) bool {
	const badRegexp = "-ERR invalid regular expression"
	switch call[0] {
	case "argrep":
		return strings.HasPrefix(theirs, badRegexp) && strings.HasPrefix(ours, badRegexp)
	case "xinfo": // after a wrong ENTRIESREAD, Redis can report a lag below 0 or above the stream's length
		return lag.ReplaceAllString(theirs, "") == lag.ReplaceAllString(ours, "")
	}
	return false
}

// pipeline runs calls, and returns them with their replies.
func pipeline(t *testing.T, n *proc.Node, calls [][]string) []redis.Cmder {
	pipe := n.Client().Pipeline()
	for _, call := range calls {
		args := make([]any, len(call))
		for i, a := range call {
			args[i] = a
		}
		pipe.Do(t.Context(), args...)
	}
	done, err := pipe.Exec(t.Context())
	if _, isReply := errors.AsType[redis.Error](err); err != nil && !isReply {
		t.Fatalf("%s: %v", n, err)
	}
	return done
}

// firstDifference returns the index of the first call whose replies differ, and those replies; or -1.
func firstDifference(calls [][]string, theirs, ours []redis.Cmder) (i int, a, b string) {
	for i, call := range calls {
		if x, y := theirs[i].(*redis.Cmd), ours[i].(*redis.Cmd); reflect.DeepEqual(x.Val(), y.Val()) && reflect.DeepEqual(x.Err(), y.Err()) {
			continue
		}
		if a, b = steadyReply(call, theirs[i]), steadyReply(call, ours[i]); a != b && !harmlessDifference(call, a, b) {
			return i, a, b
		}
	}
	return -1, "", ""
}

// steadyReply returns the reply to a call without what may differ between equal servers.
func steadyReply(call []string, done redis.Cmder) string {
	reply, err := done.(*redis.Cmd).Result()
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
