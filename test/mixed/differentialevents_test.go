package mixed

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/skeindb/skein/test/proc"
)

// Goal: a call publishes the same keyspace events as in Redis 8.8, and fails the same transactions.
// Method: the calls of TestRandomCommandsAgainstRedis88, each after a WATCH of its keys.
func TestEventsAndWatchAgainstRedis88(t *testing.T) {
	if !*long {
		t.Skip("Redis 8.8 is tried with -long (make mixed)")
	}
	forEachPart(t, func(t *testing.T, want func(name string) bool) {
		theirs, ours := newListener(t, proc.Redis88.Program(t)), newListener(t, proc.Skein(t))
		reported := map[string]bool{}
		for seed := *differentialSeed; seed < *differentialSeed+*differentialSeeds; seed++ {
			calls := slices.DeleteFunc(seededCalls(t, theirs.Node, seed, *differentialCalls/5, want), setsExpiredString)
			for round := firstRound(calls, roundCalls/5); len(round) > 0; round = firstRound(calls, roundCalls/5) {
				calls = calls[len(round):]
				a, b := theirs.run(round), ours.run(round)
				for i, call := range round {
					if a[i].reply != b[i].reply {
						break // the other test judges that
					}
					if kind := call[0]; a[i] != b[i] && !reported[kind] {
						reported[kind] = true
						t.Errorf("seed %d: %q: %.60s\nRedis %s\nSkein %s\nafter %s", seed, call, a[i].reply, a[i], b[i], callsWith(round[:i], keyOf(call)))
					}
				}
			}
		}
	})
}

// setsExpiredString reports whether a call sets a string with a time in the past. Skein then sets the key and
// lets it expire, as docs/reference/compatibility.md says. After MSETEX both do, at a time of their choice.
func setsExpiredString(call []string) bool {
	i := slices.IndexFunc(call, func(arg string) bool { return arg == "EXAT" || arg == "PXAT" })
	return (call[0] == "set" || call[0] == "msetex") && i >= 0 && i+1 < len(call) && len(call[i+1]) < 10
}

// outcome is what others notice of a call.
type outcome struct {
	reply, events string
	watchFired    bool
}

func (o outcome) String() string {
	return fmt.Sprintf("events [%s], WATCH fired: %v", o.events, o.watchFired)
}

// listener is a server with a subscriber to all its events.
type listener struct {
	*proc.Node
	t      *testing.T
	events *redis.PubSub
}

const eventChannel = "__keyevent@0__:"

func newListener(t *testing.T, p proc.Program) listener {
	n := proc.StartNode(t, p, "--notify-keyspace-events", "EAmnoc")
	events := n.Client().PSubscribe(t.Context(), eventChannel+"*")
	t.Cleanup(func() { events.Close() })
	if _, err := events.Receive(t.Context()); err != nil {
		t.Fatal(err)
	}
	return listener{n, t, events}
}

// run makes calls on an empty server.
func (l listener) run(calls [][]string) (all []outcome) {
	l.Must("FLUSHALL")
	var commands [][]string
	for _, call := range calls {
		watch := []string{"WATCH", "none"}
		for _, arg := range call {
			if keyOf([]string{arg}) == arg {
				watch = append(watch, arg)
			}
		}
		commands = append(commands, watch, call, []string{"MULTI"}, []string{"EXEC"}, []string{"PUBLISH", eventChannel + "next", ""})
	}
	for i, done := range slices.Collect(slices.Chunk(pipeline(l.t, l.Node, commands), 5)) {
		var events []string
		for {
			m, err := l.events.ReceiveTimeout(l.t.Context(), proc.Patience)
			if err != nil {
				l.t.Fatal(err)
			}
			message := m.(*redis.Message)
			event := strings.TrimPrefix(message.Channel, eventChannel)
			if event == "next" {
				break
			}
			events = append(events, event+" "+message.Payload)
		}
		if strings.HasPrefix(calls[i][0], "xread") { // Redis looks a stream up twice, and reports each miss
			slices.Sort(events)
			events = slices.Compact(events)
		}
		if err := done[1].Err(); err != nil && (strings.HasPrefix(err.Error(), "ERR ") || calls[i][0] == "xread" && err != redis.Nil) { // Skein may check the arguments before it looks for the key
			events = slices.DeleteFunc(events, func(event string) bool { return strings.HasPrefix(event, "keymiss ") })
		}
		all = append(all, outcome{steadyReply(calls[i], done[1]), strings.Join(events, ", "), done[3].Err() == redis.Nil})
	}
	return all
}
