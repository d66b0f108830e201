package commands

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/test/e2e"
	"github.com/skeindb/skein/test/proc"
)

// The large key takes 20 MB.
const largeKey, largeElements, elementBytes = "{b}large", 200, 100_000

func randomBytes(n int) []byte {
	b := make([]byte, n)
	rand.Read(b)
	return b
}

func pushLargeKey(n *proc.Node) {
	for range largeElements {
		n.Must("RPUSH", largeKey, randomBytes(elementBytes))
	}
}

func restoreFrom(t *testing.T, from, to *proc.Node, flags ...string) []string {
	dir := t.TempDir()
	skeinSays(t, true, "", "backup", from.Addr(), dir)
	return append(append([]string{"restore", "--yes"}, flags...), dir, to.Addr())
}

func preventAtomicMoves(n *proc.Node) {
	n.Must("ACL", "SETUSER", "default", "-cluster|getslotmigrations")
}

// Goal: a key that fits into maxmemory only once arrives by each route, and evicts nothing.
func TestALargeKeyCountsOnce(t *testing.T) {
	t.Parallel()
	from := proc.StartNode(t, proc.Skein(t))
	pushLargeKey(from)
	for name, send := range map[string]func(t *testing.T, to *proc.Node){
		"SET":     func(_ *testing.T, to *proc.Node) { to.Must("SET", largeKey, randomBytes(largeElements*elementBytes)) },
		"RESTORE": func(_ *testing.T, to *proc.Node) { to.Must("RESTORE", largeKey, 0, from.Must("DUMP", largeKey)) },
		"MIGRATE": func(_ *testing.T, to *proc.Node) {
			from.Must("MIGRATE", "127.0.0.1", to.Port, largeKey, 0, 60000, "COPY")
		},
		"restore": func(t *testing.T, to *proc.Node) {
			for range 2 {
				skeinSays(t, true, "", restoreFrom(t, from, to, "--add")...)
			}
			skeinSays(t, false, "raise its maxmemory", restoreFrom(t, from, to, "--merge")...)
			skeinSays(t, true, "", restoreFrom(t, from, to, "--replace")...)
		},
		"import": func(t *testing.T, to *proc.Node) {
			skeinSays(t, true, "", "import", "--now", "--stopped", from.Addr(), to.Addr())
		},
	} {
		for _, limits := range [][]string{{"noeviction", "0"}, {"allkeys-lru", "0"}, {"allkeys-lru", "64mb"}} {
			t.Run(fmt.Sprint(name, limits), func(t *testing.T) {
				to := proc.StartNode(t, proc.Skein(t), "--maxmemory", "32mb", "--maxmemory-policy", limits[0], "--maxdisk", limits[1])
				send(t, to)
				to.Must("SET", "next", "v")
				if evicted, has := to.InfoInt("stats", "evicted_keys"), to.Must("EXISTS", largeKey); evicted != 0 || has != int64(1) {
					t.Errorf("%d keys were evicted, and EXISTS returns %v", evicted, has)
				}
			})
		}
	}
}

// Goal: the requests that follow a large one in a pipeline do not count beside its value.
func TestAPipelineGoesOnAfterALargeKey(t *testing.T) {
	t.Parallel()
	const rounds, smallWrites = 5, 2000
	n := proc.StartNode(t, proc.Skein(t), "--maxmemory", "10mb")
	round := resp.AppendCommand(nil, []byte("SET"), []byte(largeKey), randomBytes(7<<20))
	for range smallWrites {
		round = resp.AppendCommand(round, []byte("SET"), []byte("small"), make([]byte, 10_000))
	}
	round = resp.AppendCommandStrings(round, "DEL", largeKey)

	c := e2e.ConnectAndSend(t, n.Port, strings.Repeat(string(round), rounds))
	c.SetDeadline(time.Now().Add(proc.Patience))
	replies := resp.NewReader(c)
	for i := range rounds * (smallWrites + 2) {
		if reply, err := replies.Next(); cmp.Or(err, reply.Err()) != nil {
			t.Fatalf("request %d: %v", i, cmp.Or(err, reply.Err()))
		}
	}
}

// Goal: a request counts until it runs, so a value that does not fit is refused, and unfinished requests are no free memory.
func TestALargeRequestCountsUntilItRuns(t *testing.T) {
	t.Parallel()
	n := proc.StartNode(t, proc.Skein(t), "--maxmemory", "32mb")
	value := randomBytes(largeElements * elementBytes)
	refuses := func(args ...any) string {
		if _, err := n.Do(args...); err == nil || err.Error()[:3] != "OOM" {
			return fmt.Sprintf("%v: %v", args[:2], err)
		}
		return ""
	}
	n.Must("SET", "first", value)
	if wrong := refuses("SET", "second", value); wrong != "" {
		t.Error(wrong)
	}
	n.Must("SET", "small", "v")

	stalled := e2e.ConnectAndSend(t, n.Port, fmt.Sprintf("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n", len(value)))
	stalled.Write(value[1:])
	proc.Wait(t, proc.Patience, "writes are refused", func() string { return refuses("SET", "small", "v") })
	stalled.Close()
	n.WaitSet("small", "v")

	// Buffers that have been announced, but are mostly empty.
	for range 12 {
		c := e2e.ConnectAndSend(t, n.Port, "*2\r\n$4\r\nECHO\r\n$8000000\r\n")
		c.Write(value[:1<<20])
	}
	proc.Wait(t, proc.Patience, "writes are refused", func() string { return refuses("SET", "small", "v") })
}

// Goal: in a container, where a key needs room for its request too, the tools refuse it before they begin.
func TestToolsCountTheCopiesOfALargeKeyInAContainer(t *testing.T) {
	t.Parallel()
	const tight, enough, refusal = 72 << 20, 96 << 20, "a large key takes " // room for 31 and 52 MB
	from := proc.FormShards(t, []int{0}).Nodes[0]
	pushLargeKey(from)
	p, _ := inMockContainer(t, enough)
	skeinSays(t, false, "takes 57.2 MiB more", restoreFrom(t, from, proc.StartNode(t, p, "--appendonly", "yes"))...)

	for name, command := range map[string]func(t *testing.T, to *proc.Node) []string{
		"restore": func(t *testing.T, to *proc.Node) []string { return restoreFrom(t, from, to) },
		"import": func(_ *testing.T, to *proc.Node) []string {
			return []string{"import", "--now", "--stopped", from.Addr(), to.Addr()}
		},
		"move": func(t *testing.T, to *proc.Node) []string {
			source := proc.FormShards(t, []int{0}).Nodes[0]
			pushLargeKey(source)
			source.Must("CLUSTER", "MEET", "127.0.0.1", to.Port)
			e2e.AwaitSkein(t, 0, "", "cluster", "check", to.Addr())
			preventAtomicMoves(to)
			return []string{"cluster", "move", "--yes", source.Addr(), "--from", source.Addr(), "--to", to.Addr(), "3300-3300"}
		},
	} {
		for _, policy := range []string{"noeviction", "allkeys-lru"} {
			t.Run(name+" "+policy, func(t *testing.T) {
				p, setLimit := inMockContainer(t, tight)
				args := []string{"--maxmemory-policy", policy}
				if name == "move" {
					args = append(args, "--cluster-enabled", "yes")
				}
				to := proc.StartNode(t, p, args...)
				run := command(t, to)
				skeinSays(t, false, refusal, run...)

				setLimit(enough)
				proc.Wait(t, proc.Patience, "the node knows its new limit", func() string {
					if limit := to.InfoInt("memory", "mem_container_limit"); limit != enough {
						return fmt.Sprint(limit)
					}
					return ""
				})
				skeinSays(t, true, "", run...)
				if evicted, n := to.InfoInt("stats", "evicted_keys"), to.Must("LLEN", largeKey); evicted != 0 || n != int64(largeElements) {
					t.Errorf("%d keys were evicted, and the list has %v elements", evicted, n)
				}
			})
		}
	}
}

// Goal: the copies have the size of the request, so a key whose request is much smaller than its memory is not refused.
func TestToolsAcceptALargeKeyWithASmallRequest(t *testing.T) {
	t.Parallel()
	const limit, members = 96 << 20, 350_000 // room for 52 MB; the key takes 15 MB, and its request a third of that
	from := proc.FormShards(t, []int{0}).Nodes[0]
	for first := 0; first < members; first += 10_000 {
		from.Must("EVAL", "for i = ARGV[1], ARGV[1] + 9999 do redis.call('ZADD', KEYS[1], i, i) end return 1", 1, largeKey, first)
	}
	start := func(args ...string) *proc.Node {
		p, _ := inMockContainer(t, limit)
		return proc.StartNode(t, p, append(args, "--appendonly", "yes")...)
	}
	if size := from.Must("MEMORY", "USAGE", largeKey).(int64); 4*size <= start().InfoInt("memory", "mem_container_room") {
		t.Fatalf("four copies of %d bytes fit", size)
	}

	skeinSays(t, true, "", restoreFrom(t, from, start())...)
	skeinSays(t, true, "", "import", "--now", "--stopped", from.Addr(), start().Addr())

	to := start("--cluster-enabled", "yes")
	from.Must("CLUSTER", "MEET", "127.0.0.1", to.Port)
	e2e.AwaitSkein(t, 0, "", "cluster", "check", to.Addr())
	skeinSays(t, true, "", "cluster", "move", "--yes", from.Addr(), "--from", from.Addr(), "--to", to.Addr(), "3300-3300")
}

// Goal: a string that arrives compressed is not in memory twice while it is unpacked, which the tools do not count.
func TestALargeStringIsUnpackedIntoItsValue(t *testing.T) {
	t.Parallel()
	const size = 120 << 20
	from, to := proc.StartNode(t, proc.Skein(t)), proc.StartNode(t, proc.Skein(t))
	from.Must("SETBIT", largeKey, 8*size, 1)
	before := peakResident(t, to)
	from.Must("MIGRATE", "127.0.0.1", to.Port, largeKey, 0, 60000)
	if grown := peakResident(t, to) - before; grown > size*3/2 || to.Must("BITPOS", largeKey, 1) != int64(8*size) {
		t.Errorf("the peak has grown by %d bytes, and the bit is at %v", grown, to.Must("BITPOS", largeKey, 1))
	}
}

// Goal: an element that arrives compressed is unpacked beside its collection, and the tools count that copy.
func TestToolsCountTheUnpackedCopyOfALargeElement(t *testing.T) {
	t.Parallel()
	const size = 42 << 20
	for name, tt := range map[string]struct {
		write   []any
		refusal string
	}{
		"hash":   {[]any{"HSET", largeKey, "f", make([]byte, size)}, "a large key takes"},
		"member": {[]any{"ZADD", largeKey, 1, make([]byte, size*2/3)}, "a large key takes"},
		"string": {[]any{"SET", largeKey, make([]byte, size)}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			from := proc.StartNode(t, proc.Skein(t))
			from.Must(tt.write...)
			start := func() *proc.Node {
				p, _ := inMockContainer(t, 96<<20) // room for 52 MB
				return proc.StartNode(t, p)
			}
			from.Must("SAVE")
			skeinSays(t, tt.refusal == "", tt.refusal, "restore", "--yes", from.Path("dump.rdb"), start().Addr())
			skeinSays(t, tt.refusal == "", tt.refusal, "import", "--now", "--stopped", from.Addr(), start().Addr())
		})
	}
}

// Goal: where the tools cannot see the elements of a large key, they allow for that copy, unless the move is atomic.
func TestToolsAllowForAnElementThatTheyCannotSee(t *testing.T) {
	t.Parallel()
	const limit, size, refusal = 128 << 20, 38 << 20, "a large key takes up to 114." // room for 80 MB
	from := proc.FormShards(t, []int{0}).Nodes[0]
	from.Must("EVAL", "for i = 1, 1000 do redis.call('RPUSH', KEYS[1], i) end return 1", 1, largeKey)
	from.Must("RPUSH", largeKey, append(randomBytes(size*9/10), make([]byte, size/10)...))
	p, _ := inMockContainer(t, limit)
	to := proc.StartNode(t, p, "--cluster-enabled", "yes")
	from.Must("CLUSTER", "MEET", "127.0.0.1", to.Port)
	e2e.AwaitSkein(t, 0, "", "cluster", "check", to.Addr())
	move := []string{"cluster", "move", "--yes", from.Addr(), "--from", from.Addr(), "--to", to.Addr(), "3300-3300"}

	preventAtomicMoves(to)
	skeinSays(t, false, refusal, move...)
	to.Must("ACL", "SETUSER", "default", "+@all")
	skeinSays(t, true, "", move...)
}

// Goal: eviction makes room only between commands, so a full cache is not sent a key that its container cannot hold as well.
func TestToolsKeepALargeKeyFromAFullCache(t *testing.T) {
	t.Parallel()
	p, _ := inMockContainer(t, 128<<20) // room for 80 MB
	from, to := proc.StartNode(t, proc.Skein(t)), proc.StartNode(t, p, "--maxmemory-policy", "allkeys-lru")
	to.Must("EVAL", "for i = 1, 700 do redis.call('SET', i, ARGV[1]) end return 1", 0, randomBytes(elementBytes))
	for size, refusal := range map[int]string{5 << 20: "", 30 << 20: "a large key takes up to 60."} {
		from.Must("SET", largeKey, randomBytes(size))
		skeinSays(t, refusal == "", refusal, restoreFrom(t, from, to, "--merge")...)
	}
}

// Goal: a large key counts even if the sample, which misses it, explains most of the source's memory.
func TestImportFindsALargeKeyAmongMany(t *testing.T) {
	t.Parallel()
	p, _ := inMockContainer(t, 128<<20) // room for 80 MB
	from, to := proc.StartNode(t, proc.Skein(t)), proc.StartNode(t, p, "--appendonly", "yes")
	from.Must("EVAL", "for i = 1, 50000 do redis.call('SET', i, ARGV[1]) end return 1", 0, randomBytes(1000))
	from.Must("SET", largeKey, randomBytes(12<<20))
	skeinSays(t, false, "a large key takes 36.", "import", "--now", "--stopped", from.Addr(), to.Addr())
}

// Goal: a value that is sent in pieces replaces its key before they arrive, so it needs no room beside that.
func TestALargeKeyInPiecesNeedsNoRoomBesideTheOldOne(t *testing.T) {
	t.Parallel()
	from, to := proc.StartNode(t, proc.Skein(t)), proc.StartNode(t, proc.Skein(t), "--maxmemory", "32mb", "--proto-max-bulk-len", "1mb")
	for i := range largeElements {
		from.Must("HSETEX", largeKey, "EX", 3600, "FIELDS", 1, i, randomBytes(elementBytes))
	}
	restore := restoreFrom(t, from, to, "--shift-ttl", "--merge")
	for range 2 {
		skeinSays(t, true, "", restore...)
	}
}

// Goal: an atomic move brings large collections whole to a node that has no room for their copies, because no request is large.
func TestLargeCollectionsMoveInPieces(t *testing.T) {
	t.Parallel()
	from := proc.FormShards(t, []int{0}).Nodes[0]
	keys := []any{"{b}list", "{b}set", "{b}zset", "{b}hash"}
	const fill = `for i = 1, 1000 do
		local v = i .. ARGV[1]
		redis.call('RPUSH', KEYS[1], v)
		redis.call('SADD', KEYS[2], v)
		redis.call('ZADD', KEYS[3], i / 7, v)
		redis.call('HSET', KEYS[4], i, v)
	end
	redis.call('HPEXPIREAT', KEYS[4], ARGV[2], 'FIELDS', 1, 500)
	return redis.call('PEXPIREAT', KEYS[1], ARGV[2])`
	from.Must(append(append([]any{"EVAL", fill, len(keys)}, keys...), randomBytes(10_000), 4_000_000_000_000)...)
	describe := func(n *proc.Node) string {
		return fmt.Sprint(n.Must(append([]any{"DEBUG", "DIGEST-VALUE"}, keys...)...), n.Must("PEXPIRETIME", keys[0]), n.Must("HPEXPIRETIME", keys[3], "FIELDS", 2, 1, 500))
	}
	want := describe(from)

	p, _ := inMockContainer(t, 96<<20) // room for 52 MB
	to := proc.StartNode(t, p, "--cluster-enabled", "yes", "--appendonly", "yes")
	from.Must("CLUSTER", "MEET", "127.0.0.1", to.Port)
	e2e.AwaitSkein(t, 0, "", "cluster", "check", to.Addr())
	skeinSays(t, true, "", "cluster", "move", "--yes", from.Addr(), "--from", from.Addr(), "--to", to.Addr(), "3300-3300")
	if got := describe(to); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if stats := to.Info("commandstats"); stats["cmdstat_restore"] != "" || stats["cmdstat_rpush"] == "" {
		t.Errorf("the target has run %v", stats)
	}
}

// Goal: in a container, a node makes room for the copies that its log takes of a large write before it runs that.
func TestALargeWriteMakesRoomForItsCopies(t *testing.T) {
	t.Parallel()
	const size = 8 << 20
	for appendOnly, copies := range map[string]bool{"no": false, "yes": true} {
		p, _ := inMockContainer(t, 128<<20)
		n := proc.StartNode(t, p, "--maxmemory-policy", "allkeys-lru", "--appendonly", appendOnly, "--auto-aof-rewrite-percentage", "0", "--save", "")
		for i := range 1000 { // more than fit
			n.Must("SET", i, randomBytes(elementBytes))
		}
		before := n.InfoInt("stats", "evicted_keys")
		n.Must("SET", largeKey, randomBytes(size))
		freed := (n.InfoInt("stats", "evicted_keys") - before) * elementBytes
		if (freed > 3*size) != copies {
			t.Errorf("appendonly %s: %d bytes were evicted", appendOnly, freed)
		}
	}
}

// Goal: a node that cannot make such room accepts the large writes that fit.
func TestALargeWriteIsNotRefusedForItsCopies(t *testing.T) {
	t.Parallel()
	p, _ := inMockContainer(t, 128<<20) // room for 80 MB
	n := proc.StartNode(t, p, "--appendonly", "yes", "--auto-aof-rewrite-percentage", "0", "--save", "")
	for i := range 600 {
		n.Must("SET", i, randomBytes(elementBytes))
	}
	n.Must("SET", largeKey, randomBytes(8<<20))
}
