package workload

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/skeindb/skein/test/proc"
)

// Calls generates random calls of a server's data commands from the syntax in its COMMAND DOCS.
// Arguments come from small sets, so that calls meet each other's keys, members and IDs.
type Calls struct {
	rnd      *rand.Rand
	commands []documented
	call     []string
	group    string
	parsed   map[*any]map[any]any           // see fields
	counted  int                            // position in call of a count such as numkeys that is not filled in yet, or 0
	values   func(name, kind string) string // if set, chooses the arguments for which it does not return ""
	count    int                            // how many repetitions the last count has announced, or 0
}

type documented struct {
	name  []string
	group string
	args  []any
}

// FutureMs is the time of all stream IDs in Calls. Once a stream has such an ID, the IDs that it
// generates no longer depend on the clock.
const FutureMs = "9999999999999"

var dataGroups = []string{"string", "bitmap", "hash", "list", "set", "sorted-set", "stream", "array", "hyperloglog", "generic"}

// NewCalls returns a generator for the commands of n whose names want accepts. A subcommand's name is
// "container|sub".
func NewCalls(t testing.TB, n *proc.Node, seed uint64, want func(name string) bool) *Calls {
	t.Helper()
	g := &Calls{rnd: rand.New(rand.NewPCG(seed, 0))}
	for _, c := range documentedBy(n) {
		if slices.Contains(dataGroups, c.group) && len(c.args) > 0 && want(strings.Join(c.name, "|")) {
			g.commands = append(g.commands, c)
		}
	}
	if len(g.commands) == 0 {
		t.Fatalf("%s documents none of the wanted commands", n)
	}
	return g
}

// documentedBy returns all commands and subcommands of a server, sorted by name.
func documentedBy(n *proc.Node) (all []documented) {
	var add func(table []any)
	add = func(table []any) {
		docs := map[string]map[any]any{}
		for name, d := range fieldsOf(table) {
			docs[name.(string)] = fieldsOf(d.([]any))
		}
		for _, name := range slices.Sorted(maps.Keys(docs)) {
			d := docs[name]
			args, _ := d["arguments"].([]any)
			if subs, ok := d["subcommands"].([]any); ok {
				add(subs)
			} else {
				all = append(all, documented{strings.Split(name, "|"), d["group"].(string), args})
			}
		}
	}
	add(n.Must("COMMAND", "DOCS").([]any))
	return all
}

// Next returns a call. One in 25 has lost an argument or has a wrong one.
func (g *Calls) Next() []string { return g.callOf(g.commands[g.rnd.IntN(len(g.commands))]) }

func (g *Calls) callOf(c documented) []string {
	g.call, g.group, g.counted, g.count = slices.Clone(c.name), c.group, 0, 0
	if g.sequence(c.args); len(g.call) == len(c.name) {
		return g.call
	}
	if at := len(c.name) + g.rnd.IntN(len(g.call)-len(c.name)); g.rnd.IntN(25) == 0 {
		if g.rnd.IntN(2) == 0 {
			return slices.Delete(g.call, at, at+1)
		}
		g.call[at] = g.pick("", "bad", "-1")
	}
	return g.call
}

// fields is fieldsOf for the description of an argument, which it parses only once.
func (g *Calls) fields(argument any) map[any]any {
	pairs := argument.([]any)
	if g.parsed == nil {
		g.parsed = map[*any]map[any]any{}
	}
	if g.parsed[&pairs[0]] == nil {
		g.parsed[&pairs[0]] = fieldsOf(pairs)
	}
	return g.parsed[&pairs[0]]
}

func (g *Calls) sequence(args []any) {
	for _, a := range args {
		g.argument(g.fields(a), false)
	}
}

func (g *Calls) argument(a map[any]any, chosen bool) {
	flags, _ := a["flags"].([]any)
	token, hasToken := a["token"].(string)
	if token == "BLOCK" || !chosen && slices.Contains(flags, any("optional")) && g.rnd.IntN(5) < 3 {
		return
	}
	times := 1
	if slices.Contains(flags, any("multiple")) {
		if times = g.count; g.call[0] == "xreadgroup" {
			times = 1 // Redis applies CLAIM to a stream that is named twice only once
		} else if times == 0 {
			times = 1 + g.rnd.IntN(3)
		}
		if g.count = times; g.counted != 0 {
			g.call[g.counted], g.counted = strconv.Itoa(times), 0
		}
	}
	name := a["name"].(string)
	inner, _ := a["arguments"].([]any)
	for i := range times {
		if hasToken && (i == 0 || a["type"] == "pure-token" || slices.Contains(flags, any("multiple_token"))) {
			g.call = append(g.call, token)
		}
		switch a["type"] {
		case "pure-token":
		case "oneof":
			g.argument(g.fields(inner[g.rnd.IntN(len(inner))]), true)
		case "block":
			g.sequence(inner)
		default:
			if name == "numkeys" || name == "numfields" || name == "numids" {
				g.counted = len(g.call)
			}
			g.call = append(g.call, g.value(name, a["type"].(string)))
		}
	}
}

func (g *Calls) pick(choices ...string) string { return choices[g.rnd.IntN(len(choices))] }
func (g *Calls) number(lo, hi int) string      { return strconv.Itoa(lo + g.rnd.IntN(hi-lo+1)) }

// value returns an argument that suits its name and type. Expiry times are far away or long past.
func (g *Calls) value(name, kind string) string {
	has := func(parts ...string) bool {
		return slices.ContainsFunc(parts, func(p string) bool { return strings.Contains(name, p) })
	}
	if g.values != nil {
		if v := g.values(name, kind); v != "" {
			return v
		}
	}
	stream := g.group == "stream"
	switch {
	case kind == "key" || name == "destination":
		group := g.group
		if group == "generic" || g.rnd.IntN(30) == 0 {
			group = g.pick(dataGroups...)
		}
		return group + g.number(0, 1)
	case has("unix-time-milli"):
		return g.pick("4102444800000", "4102444800000", "4102531200000", "1")
	case has("unix-time"):
		return g.pick("4102444800", "4102444800", "4102531200", "1")
	case name == "seconds":
		return strconv.Itoa(1_000_000 + 10_000*g.rnd.IntN(2000))
	case name == "milliseconds":
		return strconv.Itoa(1_000_000+10_000*g.rnd.IntN(2000)) + "000"
	case has("idle"):
		return g.pick("0", "9999999")
	case name == "ms":
		return "0"
	case name == "idmp-duration":
		return g.pick("500", "600")
	case stream && name == "group":
		return g.pick("g", "g", "h")
	case stream && name == "id" && g.call[0] == "xreadgroup":
		return ">" // a read of history changes delivery counts that no replica hears of
	case stream && (name == "start" || name == "end") && g.rnd.IntN(2) == 0:
		return map[string]string{"start": "-", "end": "+"}[name]
	case stream && name == "threshold" && g.call[len(g.call)-1] != "MINID" && g.call[len(g.call)-2] != "MINID":
		return g.number(0, 12)
	case stream && (name == "id" || name == "start" || name == "end" || name == "threshold" || has("-id", "lastid")):
		return FutureMs + "-" + g.number(1, 12)
	case has("digest"):
		return g.pick("f7042be43fb80714", "0000000000000000")
	case name == "encoding":
		return g.pick("u4", "i8", "i64")
	case g.group == "sorted-set" && kind != "integer" && (name == "min" || name == "max" || name == "start" || name == "stop"):
		if strings.Contains(g.call[0], "lex") { // only the ends are well defined when scores differ
			return g.pick("-", "+")
		}
		return g.pick("-inf", "+inf", "(1", "0", "2")
	case kind == "pattern" || name == "pattern":
		return g.pick("a*", "b", "[a-c]")
	case g.group == "array" && has("index", "start", "end"):
		return g.pick(g.number(0, 9), g.number(0, 9), g.number(60, 70), g.number(0, 200))
	case kind == "integer":
		return g.pick(g.number(0, 3), g.number(1, 5), g.number(-4, 9))
	case kind == "double":
		return g.pick("0", "1", "2.5", "-3", "100")
	}
	return g.pick("a", "b", "v", "1", "12", "-7", "2.5", "A longer Value")
}
