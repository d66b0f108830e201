package mixed

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/skeindb/skein/test/proc"
)

// What COMMAND, COMMAND DOCS and COMMAND GETKEYS say of a command is what each
// server at hand says of it, and Skein has every command that they have. What
// differs on purpose is in specDifferences; an entry without a difference is an
// error. Method: facts are compared one by one; the calls whose keys are asked
// for are made up from the arguments in COMMAND DOCS, option by option.
func TestCommandTableAlike(t *testing.T) {
	skein := proc.StartNode(t, proc.Skein(t))
	for _, r := range proc.Reals {
		t.Run(r.Name, func(t *testing.T) { compareCommandTables(t, skein, r, specDifferences) })
	}
}

func compareCommandTables(t *testing.T, skein *proc.Node, r proc.Real, differences []specDifference) {
	real := proc.StartNode(t, r.Program(t))
	ours, theirs := factsOf(t, skein, r != proc.Redis7), factsOf(t, real, r != proc.Redis7)
	used := make(map[int]bool)
	check := func(name, field, got, want string) {
		if got == want {
			return
		}
		i := slices.IndexFunc(differences, func(d specDifference) bool { return d.covers(r, name, field) })
		if i < 0 {
			t.Errorf("%s: %s\n  Skein %s\n  %s %s", name, field, got, r.Name, want)
		}
		used[i] = true
	}
	for _, name := range slices.Sorted(maps.Keys(theirs)) {
		our, their := ours[name], theirs[name]
		if our == nil {
			check(name, "there", "no", "yes")
			continue
		}
		for _, field := range slices.Sorted(maps.Keys(their.facts)) {
			check(name, field, our.facts[field], their.facts[field])
		}
		for _, call := range calls(name, our.args) {
			if len(call) == 1 {
				continue // nothing that could be a key
			}
			for _, how := range []string{"GETKEYS", "GETKEYSANDFLAGS"} {
				ask := append([]any{"COMMAND", how}, call...)
				check(name, "keys of a call", fmt.Sprint(call, answer(skein, ask)), fmt.Sprint(call, answer(real, ask)))
			}
		}
	}
	for i, d := range differences {
		if slices.Contains(d.kinds, r) && !used[i] {
			t.Errorf("%s, %s: does not differ any more (%s)", d.commands, d.field, d.reason)
		}
	}
}

// specDifference is a fact about commands that is meant to differ.
type specDifference struct {
	kinds    []proc.Real
	field    string
	commands string // names; one that ends in "*" is a beginning
	reason   string
}

func (d specDifference) covers(r proc.Real, name, field string) bool {
	return slices.Contains(d.kinds, r) && d.field == field && slices.ContainsFunc(strings.Fields(d.commands), func(c string) bool {
		begin, open := strings.CutSuffix(c, "*")
		return c == name || open && strings.HasPrefix(name, begin)
	})
}

const newerHash = "hexpire hexpireat hexpiretime hgetdel hgetex hpersist hpexpire hpexpireat hpexpiretime hpttl hsetex httl"

var specDifferences = []specDifference{
	{proc.Reals[2:], "there", "V*", "Redis lists the commands of vector sets in upper case"},

	// Options that one of the newer servers has.
	{bothRedis, "arguments", "bgsave bitcount client|kill client|list cluster|replicate cluster|setslot geosearch geosearchstore hsetex script|debug set " +
		"shutdown zscan", "Valkey has more of them"},
	{only7, "arguments", "command|getkeys* geohash geopos hscan zrank zrevrank", "since 7.2, or said since then"},
	{only7, "arguments", "bitop georadius georadiusbymember migrate pfmerge xinfo|stream", "7.2 says it otherwise"},
	{onlyValkey, "arguments", "client|kill hexpireat hpexpire hpexpireat", "Redis has had them earlier, and takes times"},
	{proc.Reals[1:], "arguments", "georadiusbymember*", "ANY is as young as in GEORADIUS"},
	{only7, "arity", "command|getkeys* zrank zrevrank", "7.2 takes more"},
	{bothRedis, "arity", "cluster|replicate", "NO ONE came with Valkey 9"},
	{onlyValkey, "arity", "script|debug", "there is one engine, and no debugger"},
	{only7, "keys of a call", "zrank zrevrank", "7.2 takes more"},

	// What came with Redis 8.2 to 8.8. TestSurfaceOfRedis88 compares these.
	{proc.Reals, "arguments", "bitop set xadd xreadgroup xtrim zinter zinterstore zunion zunionstore", "Redis 8.8 has more options"},
	{proc.Reals, "arguments", "xread", "Redis 8.10 has more options"},
	{proc.Reals, "arguments", "exec move sismember zrange zrangebylex zrangebyscore zrevrange zrevrangebylex zrevrangebyscore", "Valkey 9.2 has more options"},
	{proc.Reals, "arity", "exec move sismember", "Valkey 9.2 has more options"},
	{proc.Reals, "keys of a call", "exec move sismember", "Valkey 9.2 has more options"},
	{proc.Reals, "flags", "exec", "in Valkey 9.2 its conditions may name keys"},
	{proc.Reals, "flags", "subscribe psubscribe ssubscribe", "Redis 8.8 refuses them when it is out of memory"},
	{proc.Reals, "flags", "cluster|count-failure-reports cluster|keyslot cluster|links cluster|replicas cluster|slaves", "Redis 8.8 runs them while it loads data"},

	// What follows 7.2 beside 7.0, and Redis beside Valkey.
	{only7, "flags", "wait blmove blpop brpop brpoplpush bzpopmax bzpopmin", "scripts may call them since 7.2"},
	{bothRedis, "flags", "memory|malloc-stats memory|purge", "they need no data, and so run while it is loaded, as in Valkey"},
	{only7, "categories", "wait", "it blocks"},
	{only7, "tips", "acl|* client|setname config|* latency|reset msetnx randomkey scan", "of 7.2"},
	{only7, "key specifications", "sinterstore", "it reads nothing of its destination"},
	{only7, "keys of a call", "sinterstore", "it reads nothing of its destination"},
	{only7, "since", "client|pause", "of 7.2"},
	{only7, "deprecated_since", "psetex quit setex setnx", "of 7.2"},
	{only7, "doc_flags", "psetex quit setex setnx", "of 7.2"},
	{onlyValkey, "since", newerHash + " msetex", "Redis has had them earlier"},
	{onlyValkey, "deprecated_since", "*", "Valkey has taken that back"},
	{onlyValkey, "doc_flags", "*", "Valkey has taken that back"},
	{onlyValkey, "tips", "httl hpttl", "time passes"},
	{onlyValkey, "key specifications", "hsetex", "it changes what is there, too"},
	{onlyValkey, "keys of a call", "hsetex", "it changes what is there, too"},
	{onlyValkey, "key specifications", "georadius georadiusbymember", "Redis calls them complete"},

	{bothRedis, "flags", "cluster|info cluster|myid cluster|myshardid cluster|nodes cluster|shards cluster|slots", "of use while data is loaded"},
	{onlyValkey, "flags", "client|* select memory|* script|*", "as in Redis; a slow script keeps nobody else from them"},
	{onlyValkey, "flags", "multi watch", "as in Redis; either is refused in a transaction"},
	{onlyValkey, "flags", "exec", "the flag has its old name"},
	{onlyValkey, "flags", "cluster|cancelslotmigrations cluster|flushslot cluster|migrateslots cluster|syncslots", "they wait for others' commands, which a transaction or script would keep waiting"},
	{proc.Reals, "keys of a call", "pfmerge", "a single key is a call, too"},
}

// spec is what a server says about one command: facts as texts, and its arguments.
type spec struct {
	facts map[string]string
	args  []any
}

// factsOf asks a server about all its commands.
func factsOf(t *testing.T, n *proc.Node, named bool) map[string]*spec {
	t.Helper()
	client := redis.NewClient(&redis.Options{Addr: n.Addr(), Protocol: 3, DisableIdentity: true})
	defer client.Close()
	ask := func(args ...any) any {
		reply, err := client.Do(t.Context(), args...).Result()
		if err != nil {
			t.Fatal(n, args, err)
		}
		return reply
	}
	all := make(map[string]*spec)
	var add func(info []any)
	add = func(info []any) {
		var specs []string
		for _, k := range info[8].([]any) {
			spec := k.(map[any]any)
			delete(spec, "notes") // prose
			specs = append(specs, sorted(spec))
		}
		all[info[0].(string)] = &spec{facts: map[string]string{
			"arity": fmt.Sprint(info[1]), "flags": sorted(info[2]), "key range": fmt.Sprint(info[3:6]), "categories": sorted(info[6]),
			"tips": sorted(info[7]), "key specifications": fmt.Sprint(specs),
		}}
		for _, sub := range info[9].([]any) {
			add(sub.([]any))
		}
	}
	for _, info := range ask("COMMAND").([]any) {
		add(info.([]any))
	}
	var describe func(docs map[any]any)
	describe = func(docs map[any]any) {
		for name, doc := range docs {
			d, f := doc.(map[any]any), all[name.(string)].facts
			for _, field := range []string{"since", "group", "deprecated_since"} {
				f[field] = fmt.Sprint(d[field])
			}
			f["doc_flags"] = sorted(d["doc_flags"])
			args, _ := d["arguments"].([]any)
			all[name.(string)].args = args
			if named {
				f["arguments"] = describeArguments(args, true)
			} else { // 7.2 gave many of them other names
				f["arguments"] = describeArguments(args, false)
			}
			if subs, ok := d["subcommands"].(map[any]any); ok {
				describe(subs)
			}
		}
	}
	describe(ask("COMMAND", "DOCS").(map[any]any))
	return all
}

// sorted prints a reply whose order means nothing.
func sorted(reply any) string {
	switch v := reply.(type) {
	case []any:
		var parts []string
		for _, e := range v {
			parts = append(parts, sorted(e))
		}
		slices.Sort(parts)
		return fmt.Sprint(parts)
	case map[any]any:
		var parts []string
		for k, e := range v {
			parts = append(parts, fmt.Sprint(k, ":", sorted(e)))
		}
		slices.Sort(parts)
		return fmt.Sprint(parts)
	}
	return fmt.Sprint(reply)
}

// describeArguments prints what COMMAND DOCS says of arguments: all of it, or the
// words that a client writes and what is optional or may come again.
func describeArguments(args []any, all bool) string {
	var parts []string
	for _, arg := range args {
		a := arg.(map[any]any)
		inner, _ := a["arguments"].([]any)
		within := describeArguments(inner, all)
		text := fmt.Sprint(a["token"], sorted(a["flags"]), within)
		if all {
			if a["type"] != "key" && a["type"] != "pattern" {
				delete(a, "key_spec_index") // Valkey has it at some numbers
			}
			text = fmt.Sprint(a["name"], a["type"], a["display_text"], a["key_spec_index"], a["since"]) + text
		} else if a["token"] == nil && a["flags"] == nil {
			text = within
		}
		if text != "" {
			parts = append(parts, text)
		}
	}
	return strings.Join(parts, " ")
}

// answer is a reply as text, an error or not.
func answer(n *proc.Node, command []any) string {
	reply, err := n.Do(command...)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(reply)
}

// calls makes up calls of a command: without options, then with all, each time
// with other choices.
func calls(name string, args []any) (out [][]any) {
	for variant := range 8 {
		var call []any
		for _, word := range strings.Split(name, "|") {
			call = append(call, word)
		}
		b := builder{variant: variant, times: 2}
		if strings.Contains(fmt.Sprint(args), "name:num") { // a count says how many come
			b.times = 1
		}
		call = append(call, b.build(args)...)
		if !slices.ContainsFunc(out, func(c []any) bool { return slices.Equal(c, call) }) {
			out = append(out, call)
		}
	}
	return out
}

type builder struct{ variant, times, values int }

func (b *builder) build(args []any) (words []any) {
	for _, arg := range args {
		a := arg.(map[any]any)
		flags := fmt.Sprint(a["flags"])
		if b.variant == 0 && strings.Contains(flags, "optional") {
			continue
		}
		times := 1
		if strings.Contains(flags, "multiple") {
			times = b.times
		}
		for i := range times {
			if token := a["token"]; token != nil && (i == 0 || strings.Contains(flags, "multiple_token")) {
				words = append(words, token)
			}
			b.values++
			switch inner, _ := a["arguments"].([]any); a["type"] {
			case "pure-token":
			case "block":
				words = append(words, b.build(inner)...)
			case "oneof":
				words = append(words, b.build(inner[b.variant%len(inner):][:1])...)
			case "integer", "double", "unix-time":
				words = append(words, "1")
			default:
				words = append(words, fmt.Sprint(a["type"], b.values))
			}
		}
	}
	return words
}
