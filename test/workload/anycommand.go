package workload

import (
	"crypto/sha1"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/test/proc"
)

// AnyCommand generates requests for every command of a server, administrative ones included. It says
// nothing about their replies: it is for tests in which the server must only keep answering. All
// clients use the same few keys. A request never blocks for more than milliseconds, and names no other
// address than that of the peer.
type AnyCommand struct {
	calls  Calls
	byName map[string]documented
	words  map[string]string // of templates
	tag    string            // of all keys of the request that is being made
}

// A Mode is the way in which a command is sent.
type Mode int

// The modes.
const (
	Alone Mode = iota
	InMulti
	InScript
	Modes // their number
)

// handWritten has the calls of commands whose arguments cannot be left to chance. Commands are
// separated by ";", and a word that begins with $ is replaced.
var handWritten = map[string][]string{
	"client|kill":     {"CLIENT KILL ID 99999999", "CLIENT KILL USER a", "CLIENT KILL NAME 12"},
	"client|tracking": {"CLIENT TRACKING ON", "CLIENT TRACKING ON BCAST PREFIX $tag", "CLIENT TRACKING ON OPTIN", "CLIENT TRACKING OFF"},
	"cluster|meet":    {"CLUSTER MEET 127.0.0.1 $port"},
	"config|set": {"CONFIG SET appendonly yes", "CONFIG SET appendonly no", "CONFIG SET maxmemory 1gb maxmemory-policy allkeys-lfu", "CONFIG SET maxmemory 0",
		"CONFIG SET maxmemory 1 maxmemory-policy allkeys-random ; CONFIG SET maxmemory 0", "CONFIG SET repl-backlog-size 2mb", "CONFIG SET slowlog-log-slower-than 0",
		"CONFIG SET hash-max-listpack-entries 2 zset-max-listpack-entries 2", "CONFIG SET latency-monitor-threshold 1", "CONFIG SET tracking-table-max-keys 5"},
	"debug": {"DEBUG DIGEST", "DEBUG DIGEST-VALUE $key $key", "DEBUG OBJECT $key", "DEBUG SDSLEN $key", "DEBUG HTSTATS 0", "DEBUG HTSTATS-KEY $key",
		"DEBUG LISTPACK $key", "DEBUG QUICKLIST $key", "DEBUG POPULATE 5 $key", "DEBUG SLEEP 0.001", "DEBUG SET-ACTIVE-EXPIRE 1", "DEBUG PROTOCOL push"},
	"eval":          {"EVAL $script 1 $key", "EVAL $newscript 0"},
	"eval_ro":       {"EVAL_RO $script 1 $key"},
	"evalsha":       {"SCRIPT LOAD $script ; EVALSHA $sha 1 $key"},
	"evalsha_ro":    {"EVALSHA_RO $sha 1 $key"},
	"failover":      {"FAILOVER TIMEOUT 20", "FAILOVER TO 127.0.0.1 $port TIMEOUT 20", "FAILOVER ABORT"},
	"fcall":         {"FUNCTION LOAD $library ; FCALL get 1 $key", "FCALL get 0"},
	"fcall_ro":      {"FCALL_RO get 1 $key"},
	"ft.aggregate":  {"FT.AGGREGATE a * LOAD * WITHCURSOR COUNT 1 MAXIDLE 1", "FT.AGGREGATE b * GROUPBY 1 @a REDUCE COUNT 0"},
	"ft.alter":      {"FT.ALTER a SCHEMA ADD $key TAG"},
	"ft.create":     {"FT.CREATE a SCHEMA a TEXT b TAG", "FT.CREATE b ON JSON SCHEMA $.b AS a TAG"},
	"ft.search":     {"FT.SEARCH a * SORTBY b", "FT.SEARCH a v HIGHLIGHT WITHSCORES", "FT.SEARCH b *"},
	"function|load": {"FUNCTION LOAD REPLACE $library"},
	"hotkeys|start": {"HOTKEYS START METRICS 2 CPU NET", "HOTKEYS START METRICS 1 NET SAMPLE 2 SLOTS 1 $slot"},
	"migrate":       {"MIGRATE 127.0.0.1 $port $key 0 20 COPY REPLACE", "MIGRATE 127.0.0.1 $port $empty 0 20 REPLACE KEYS $key $key"},
	"replicaof":     {"REPLICAOF 127.0.0.1 $port ; REPLICAOF NO ONE"},
	"replconf":      {"REPLCONF listening-port 1", "REPLCONF ACK 0", "REPLCONF GETACK *", "REPLCONF capa eof"},
	"script|debug":  {"SCRIPT DEBUG NO"},
	"script|load":   {"SCRIPT LOAD $newscript"},
	"shutdown":      {"SHUTDOWN ABORT"},
	"slaveof":       {"SLAVEOF NO ONE"},
}

// disruptive are the commands after which a node may no longer serve the keys, with further calls of
// commands that otherwise leave it alone.
var disruptive = map[string][]string{
	"client|kill": {"CLIENT KILL TYPE replica", "CLIENT KILL TYPE master", "CLIENT KILL TYPE pubsub", "CLIENT KILL TYPE normal"},
	"debug":       {"DEBUG RELOAD", "DEBUG CHANGE-REPL-ID", "CONFIG SET appendonly yes ; DEBUG LOADAOF"},
	"failover":    nil, "replicaof": nil, "slaveof": nil,
	"cluster|delslots": nil, "cluster|delslotsrange": nil, "cluster|flushslots": nil, "cluster|setslot": nil, "cluster|reset": nil, "cluster|forget": nil,
	"cluster|replicate": nil, "cluster|failover": nil, "cluster|migrateslots": nil, "cluster|migration": nil,
}

// HangsUp reports whether a command turns its connection into something that takes no further requests.
func HangsUp(name string) bool { return name == "sync" || name == "psync" }

// values give the keys of the types that random arguments seldom create.
var values = []string{
	`JSON.SET $tag/json0 $ {"a":[1,2],"b":"v","v":1}`, "TS.CREATE $tag/timeseries0 LABELS a b", "TS.ADD $tag/timeseries1 * 1 LABELS a b",
	"TS.CREATERULE $tag/timeseries0 $tag/timeseries1 AGGREGATION sum 2", "VADD $tag/vectorset0 VALUES 2 1 2 a", "CMS.INITBYDIM $tag/cms0 8 2",
	"TOPK.RESERVE $tag/topk0 2", "TDIGEST.CREATE $tag/tdigest0", "GEOADD $tag/geo0 1 1 a 2 2 b", "XGROUP CREATE $tag/stream0 g 0 MKSTREAM",
	"XADD $tag/stream0 * a b", "XREAD BLOCK 2 STREAMS $tag/stream0 $", "XREADGROUP GROUP g a BLOCK 2 STREAMS $tag/stream0 >", "SET $key 1 PX 2",
	"FT.CREATE a SCHEMA a TEXT b TAG",
}

// settings change the state of the connection in which a request runs.
var settings = []string{"HELLO 3", "HELLO 3 ; CLIENT TRACKING ON", "CLIENT TRACKING ON BCAST", "WATCH $key", "READONLY", "SELECT 1", "HOTKEYS START METRICS 2 CPU NET",
	"HELLO 3 ; SUBSCRIBE a", "CLIENT NO-TOUCH ON"}

const (
	getScript = "return redis.call('exists', KEYS[1])"
	library   = "#!lua name=a\nredis.register_function{function_name='get', flags={'no-writes'}, callback=function(k) return redis.call('exists', k[1] or 'a') end}"
	// callScript runs the command in ARGV. It touches its keys first, if it has any.
	callScript = "for _, key in ipairs(KEYS) do redis.call('exists', key) end return redis.pcall(unpack(ARGV))"
)

// AnyTags are the hash tags of all keys. In a cluster their slots are in the first half.
var AnyTags = []string{"{b}", "{f}"}

// NewAnyCommands returns the generators of some clients of n. peer is the node that commands with an
// address name.
func NewAnyCommands(t testing.TB, n, peer *proc.Node, seed uint64, clients int) (all []*AnyCommand) {
	t.Helper()
	commands, byName := documentedBy(n), map[string]documented{}
	for _, c := range commands {
		name := strings.Join(c.name, "|")
		if byName[name] = c; handWritten[name] == nil && strings.Contains(fmt.Sprint(c.args), "name port ") {
			t.Fatalf("%s takes an address, so it needs hand-written calls", name)
		}
	}
	words := map[string]string{"$port": strconv.Itoa(peer.Port), "$empty": "", "$script": getScript, "$sha": fmt.Sprintf("%x", sha1.Sum([]byte(getScript))),
		"$library": library, "$node": "unknown"}
	if id, err := peer.Do("CLUSTER", "MYID"); err == nil {
		words["$node"] = id.(string)
	}
	for i := range clients {
		a := &AnyCommand{calls: Calls{rnd: rand.New(rand.NewPCG(seed, uint64(i))), commands: commands}, byName: byName, words: words}
		a.calls.values = a.value
		all = append(all, a)
	}
	return all
}

// Families returns the names of all commands that leave the node serving, by container or group.
func (a *AnyCommand) Families() (all [][]string) {
	at := map[string]int{}
	for _, c := range a.calls.commands {
		name, family := strings.Join(c.name, "|"), c.group
		if more, listed := disruptive[name]; listed && more == nil {
			continue
		}
		if len(c.name) > 1 {
			family = c.name[0]
		}
		if _, known := at[family]; !known {
			at[family], all = len(all), append(all, nil)
		}
		all[at[family]] = append(all[at[family]], name)
	}
	return all
}

// Disruptive returns the names of the other commands, and of those that have disruptive calls.
func (a *AnyCommand) Disruptive() (names []string) {
	for name := range disruptive {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// Rand returns the client's source of random numbers.
func (a *AnyCommand) Rand() *rand.Rand { return a.calls.rnd }

// Request returns commands that call the named one in some mode. With disrupt, it prefers a disruptive call.
func (a *AnyCommand) Request(name string, mode Mode, disrupt bool) (request [][]string) {
	g := &a.calls
	a.tag = g.pick(AnyTags...)
	if g.rnd.IntN(4) == 0 {
		request = a.expand(g.pick(settings...))
	}
	if g.rnd.IntN(4) == 0 {
		request = append(request, a.expand(g.pick(values...))...)
	}
	var calls [][]string
	switch {
	case disrupt && disruptive[name] != nil:
		calls = a.expand(g.pick(disruptive[name]...))
	case handWritten[name] != nil:
		calls = a.expand(g.pick(handWritten[name]...))
	default:
		calls = [][]string{g.callOf(a.byName[name])}
	}
	switch mode {
	case InMulti:
		if g.rnd.IntN(4) > 0 { // so that the transaction holds a lock
			calls = append(a.expand(g.pick("EXISTS $key", "SET $key 1")), calls...)
		}
		calls = slices.Concat([][]string{{"MULTI"}}, calls, [][]string{{"EXEC"}})
	case InScript:
		for i, call := range calls {
			head := []string{"EVAL", g.pick("", "", "#!lua\n") + callScript, "0"}
			if g.rnd.IntN(2) == 0 {
				head = append(head[:2], "1", a.word("$key"))
			}
			calls[i] = append(head, call...)
		}
		if g.rnd.IntN(4) == 0 {
			calls = slices.Concat([][]string{{"MULTI"}}, calls, [][]string{{"EXEC"}})
		}
	}
	return append(request, calls...)
}

func (a *AnyCommand) expand(template string) (calls [][]string) {
	for text := range strings.SplitSeq(template, " ; ") {
		call := strings.Fields(text)
		for i := range call {
			call[i] = a.word(call[i])
		}
		calls = append(calls, call)
	}
	return calls
}

func (a *AnyCommand) word(w string) string {
	g := &a.calls
	switch w {
	case "$key":
		return a.tag + "/" + g.pick(dataGroups...) + g.number(0, 1)
	case "$slot":
		return strconv.Itoa(int(hashslot.Slot([]byte(a.tag))))
	case "$newscript": // a long one takes long to compile and to copy
		return "--" + strings.Repeat("x", []int{1, 300_000}[g.rnd.IntN(2)]) + "\nreturn " + g.number(0, 1<<30)
	}
	if v, ok := a.words[w]; ok {
		return v
	}
	return strings.Replace(w, "$tag", a.tag, 1)
}

// value chooses the arguments that Calls does not know, or would choose without a hash tag.
func (a *AnyCommand) value(name, kind string) string {
	g := &a.calls
	switch {
	case kind == "key" && g.group != "generic" && g.rnd.IntN(20) > 0:
		return a.tag + "/" + g.group + g.number(0, 1)
	case kind == "key" || name == "destination" || name == "shardchannel":
		return a.word("$key")
	case name == "timeout" && kind == "double":
		return "0.002"
	case name == "timeout": // 0 would wait for ever
		return "2"
	case strings.HasSuffix(name, "slot"):
		return a.word("$slot")
	case name == "node-id" || name == "node" || name == "importing" || name == "migrating":
		return a.word("$node")
	case name == "sha1":
		return a.word("$sha")
	case name == "cursor":
		return "0"
	case name == "section":
		return g.pick("everything", "keysizes", "keyspace")
	case name == "path" && g.group == "json":
		return g.pick("$", "$.a", "$..*", ".b", ".v")
	case strings.Contains(name, "filter") && g.group == "timeseries":
		return "a=b"
	}
	return ""
}
