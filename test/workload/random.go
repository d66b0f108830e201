package workload

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/skeindb/skein/test/proc"
)

// Random generates the requests of one client from a server's whole command table. Each
// client has its own keys, so the data depends only on the seed and on how many requests
// each client has sent, not on how the clients interleave.
type Random struct {
	DB, OtherDB int // the client works in DB; MOVE and COPY go to OtherDB

	rnd     *rand.Rand
	client  int
	writes  []string // templates
	reads   []readCommand
	arrays  bool // all servers have the type
	payload string
	nextID  int
	tag     string // of the request that is being made
}

// A Request is a command or a transaction. All its keys have one hash tag.
type Request struct {
	Commands [][]any
	Writes   bool
}

// readCommand describes how to call a read-only command.
type readCommand struct {
	name           []string
	args, firstKey int
}

// The shape of a client's keyspace: RandomTags hash tags, each with keysPerKind keys of each kind.
const (
	RandomTags  = 24
	keysPerKind = 3
	keyKinds    = "schlSzgpxa"
)

// runCommands is a script that runs the commands in ARGV, each preceded by its length.
// ARGV[1] says how long it computes before it touches a key, and ARGV[2] is any key of the
// slot, so that a node that does not serve the slot fails before the first write.
const runCommands = `
for i = 1, tonumber(ARGV[1]) do end
redis.call('EXISTS', ARGV[2])
local at, failed = 3, 0
while at <= #ARGV do
  local n = tonumber(ARGV[at])
  local reply = redis.pcall(unpack(ARGV, at + 1, at + n))
  if type(reply) == 'table' and reply.err then failed = failed + 1 end
  at = at + n + 1
end
return failed`

// RandomLibrary must be loaded on every primary that gets requests from a Random.
const RandomLibrary = "#!lua name=random\nredis.register_function('run', function(KEYS, ARGV)" + runCommands + " end)"

// NewRandom returns the generator for a client of servers like n. It fails the test if n has
// a write command that it knows nothing about. It leaves out writes that one of others lacks.
func NewRandom(t testing.TB, n *proc.Node, seed uint64, client int, others ...*proc.Node) *Random {
	t.Helper()
	r := &Random{rnd: rand.New(rand.NewPCG(seed, uint64(client))), client: client, nextID: 3, DB: 2 * client, OtherDB: 2*client + 1}
	standalone := n.Info("cluster")["cluster_enabled"] != "1"
	_, writes := Commands(t, n)
	for _, o := range others {
		known, _ := Commands(t, o)
		maps.DeleteFunc(writes, func(name string, _ bool) bool { return !known[name] })
	}
	for _, name := range slices.Sorted(maps.Keys(writes)) {
		switch {
		case templates[name] != nil:
			r.writes = append(r.writes, templates[name]...)
		case standaloneTemplates[name] != nil:
			if standalone {
				r.writes = append(r.writes, standaloneTemplates[name]...)
			}
		case notRandom[name] == "":
			t.Fatalf("the write command %s has no template in package workload", name)
		}
	}
	r.arrays = writes["arset"]
	r.addReads(n.Must("COMMAND").([]any))
	n.Must("SET", "payload", "restored")
	r.payload = n.Text("DUMP", "payload")
	n.Must("DEL", "payload")
	return r
}

// addReads collects the read-only commands with keys from a reply to COMMAND.
func (r *Random) addReads(table []any) {
	for _, e := range table {
		spec := e.([]any)
		name, arity, first := spec[0].(string), int(spec[1].(int64)), int(spec[3].(int64))
		r.addReads(spec[9].([]any))
		if slices.Contains(spec[2].([]any), any("readonly")) && first > 0 && notRandom[name] == "" {
			r.reads = append(r.reads, readCommand{strings.Split(name, "|"), max(arity, -arity), first})
		}
	}
	slices.SortFunc(r.reads, func(a, b readCommand) int { return slices.Compare(a.name, b.name) })
}

// Tag returns the client's i-th hash tag, with its braces.
func (r *Random) Tag(i int) string { return fmt.Sprintf("{%d.%d}", r.client, i) }

// Fill returns requests that give every key of the client a value of its kind. Some values
// are big enough for a snapshot to write them in pieces.
func (r *Random) Fill() (all []Request) {
	for i := range RandomTags {
		r.tag = r.Tag(i)
		fill := Request{Writes: true}
		for _, kind := range []byte(keyKinds) {
			for k := range keysPerKind {
				key := r.keyName(kind, k)
				fill.Commands = append(fill.Commands, []any{"DEL", key})
				for _, template := range seedTemplates[kind] {
					if kind == 'a' && !r.arrays {
						break
					}
					fill.Commands = append(fill.Commands, r.expand(strings.Replace(template, "$K", key, 1)))
				}
			}
		}
		if i%8 == 0 {
			fill.Commands = append(fill.Commands, r.big("HSET", 'h', "$v"), r.big("RPUSH", 'l', "$v"), r.big("SADD", 'S', "$m"))
		}
		all = append(all, transaction(fill))
	}
	return all
}

func (r *Random) big(name string, kind byte, second string) []any {
	cmd := []any{name, r.keyName(kind, 0)}
	for i := range 700 {
		cmd = append(cmd, fmt.Sprintf("element %040d", i), r.word(second))
	}
	return cmd
}

// Next returns the client's next request.
func (r *Random) Next() Request {
	r.tag = r.Tag(r.rnd.IntN(RandomTags))
	switch n := r.rnd.IntN(20); {
	case n < 2:
		return Request{Commands: [][]any{r.read()}}
	case n < 6:
		return Request{Commands: [][]any{r.script()}, Writes: true}
	case n < 8:
		multi := Request{Writes: true}
		for range 1 + r.rnd.IntN(4) {
			multi.Commands = append(multi.Commands, r.nestedWrite())
		}
		if r.rnd.IntN(3) == 0 {
			multi.Commands = append(multi.Commands, r.script())
		}
		return transaction(multi)
	}
	return Request{Commands: [][]any{r.write()}, Writes: true}
}

func transaction(r Request) Request {
	r.Commands = slices.Concat([][]any{{"MULTI"}}, r.Commands, [][]any{{"EXEC"}})
	return r
}

func (r *Random) write() []any {
	for {
		cmd := r.expand(r.writes[r.rnd.IntN(len(r.writes))])
		if cmd[0] != "FLUSHDB" || r.rnd.IntN(20) == 0 { // or there would hardly be any data
			return cmd
		}
	}
}

// nestedWrite returns a write for a script or transaction. It leaves out SPOP, whose choice
// the reference can follow only if it sees the reply, and what scripts may not call.
func (r *Random) nestedWrite() []any {
	for {
		if cmd := r.write(); cmd[0] != "SPOP" && cmd[0] != "FUNCTION" {
			return cmd
		}
	}
}

// script returns a call of a script or function that writes to keys it does not declare.
func (r *Random) script() []any {
	var cmd []any
	switch r.rnd.IntN(4) {
	case 0:
		cmd = []any{"EVAL", runCommands, 1, r.key('s')}
	case 1:
		cmd = []any{"FCALL", "run", 0}
	default:
		cmd = []any{"EVAL", runCommands, 0}
	}
	cmd = append(cmd, r.rnd.IntN(100_000), r.tag)
	for range 1 + r.rnd.IntN(4) {
		write := r.nestedWrite()
		cmd = append(append(cmd, len(write)), write...)
	}
	return cmd
}

// read returns a read-only command with small numbers for its other arguments. Many such
// calls are refused; none may change the data.
func (r *Random) read() (cmd []any) {
	c := r.reads[r.rnd.IntN(len(r.reads))]
	for _, word := range c.name {
		cmd = append(cmd, word)
	}
	for len(cmd) < c.args {
		if len(cmd) == c.firstKey {
			cmd = append(cmd, r.word("$k"))
		} else {
			cmd = append(cmd, r.word("$i"))
		}
	}
	return cmd
}

func (r *Random) expand(template string) (cmd []any) {
	for _, word := range strings.Fields(template) {
		choices := strings.Split(word, "|")
		if word = choices[r.rnd.IntN(len(choices))]; word != "" {
			cmd = append(cmd, r.word(word))
		}
	}
	return cmd
}

// word returns the argument for one word of a template.
func (r *Random) word(w string) string {
	const year2100, day = 4102444800, 86400
	number := func(n int) string { return strconv.Itoa(n) }
	switch w {
	case "$k":
		return r.key(keyKinds[r.rnd.IntN(len(keyKinds))])
	case "$v":
		return strings.Repeat(number(r.rnd.IntN(1000))+"v", []int{1, 1, 2, 30}[r.rnd.IntN(4)])
	case "$m":
		return number(r.rnd.IntN(8))
	case "$n":
		return number(1 + r.rnd.IntN(5))
	case "$i":
		return number(r.rnd.IntN(11) - 5)
	case "$f":
		return fmt.Sprint(float64(r.rnd.IntN(40)) / 8)
	case "$id":
		return number(1+r.rnd.IntN(3)) + "-1"
	case "$next":
		r.nextID++
		return number(r.nextID) + "-1"
	case "$at":
		return number(year2100 + r.rnd.IntN(day))
	case "$atms":
		return r.word("$at") + "123"
	case "$ttl":
		return number(day + r.rnd.IntN(day))
	case "$ttlms":
		return r.word("$ttl") + "456"
	case "$db":
		return number(r.DB)
	case "$otherdb":
		return number(r.OtherDB)
	case "$payload":
		return r.payload
	case "$lib":
		return "lib" + number(r.client)
	case "$source":
		return fmt.Sprintf("#!lua name=lib%d\nredis.register_function('f%[1]d', function() return %d end)", r.client, r.rnd.Int32())
	}
	if rest, ok := strings.CutPrefix(w, "$tag"); ok {
		return r.tag + rest
	}
	if len(w) == 2 && w[0] == '$' {
		if r.rnd.IntN(50) == 0 {
			return r.word("$k")
		}
		return r.key(w[1])
	}
	return w
}

func (r *Random) key(kind byte) string { return r.keyName(kind, r.rnd.IntN(keysPerKind)) }

func (r *Random) keyName(kind byte, i int) string { return fmt.Sprintf("%s%c%d", r.tag, kind, i) }
