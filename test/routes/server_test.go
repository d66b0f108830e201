package routes

import (
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/testkit/testseed"
	"github.com/skeindb/skein/internal/testkit/testsettings"
	"github.com/skeindb/skein/test/proc"
)

// round is one run of a test, with its own values and settings.
type round struct {
	t      *testing.T
	rnd    *rand.Rand
	values []*value
	fixed  testsettings.Set // overrules what is drawn
	lateMs int64            // by how much the expiry of keys may have slipped
}

// roomy keeps values in their compact encodings as long as possible, where most arithmetic on sizes is.
var roomy = testsettings.Set{
	{Name: "hash-max-listpack-entries", Value: "1024"}, {Name: "hash-max-listpack-value", Value: "1048576"},
	{Name: "set-max-listpack-entries", Value: "1024"}, {Name: "set-max-listpack-value", Value: "1048576"},
	{Name: "zset-max-listpack-entries", Value: "1024"}, {Name: "zset-max-listpack-value", Value: "1048576"},
	{Name: "list-max-listpack-size", Value: "-5"},
}

// allCompressed keeps every record compressed, and makes a node crash if it changes an expanded copy.
var allCompressed = testsettings.Set{{Name: "debug-compress-all", Value: "yes"}}

// allOnDisk is allCompressed with every value in the file of maxdisk.
var allOnDisk = allCompressed.With(testsettings.Set{{Name: "maxdisk", Value: "1024gb"}})

// inRounds runs a test with the roomy settings, with every record compressed, with every value on the disk, and then *rounds times with drawn
// settings, or under -short quick times.
func inRounds(t *testing.T, quick int, test func(r *round)) {
	seed, drawn := testseed.Get(t), *rounds
	if testing.Short() {
		drawn = quick
	}
	for i := range 3 + drawn {
		t.Run(fmt.Sprint("round ", i), func(t *testing.T) {
			r := &round{t: t, rnd: rand.New(rand.NewPCG(seed, uint64(i)))}
			r.values = allValues(r.rnd)
			switch i {
			case 0:
				r.fixed = roomy.With(testsettings.Set{{Name: "debug-compress-all", Value: "no"}})
			case 1:
				r.fixed = allCompressed.With(testsettings.Set{{Name: "maxdisk", Value: "0"}})
			case 2:
				r.fixed = allOnDisk
			}
			test(r)
		})
	}
}

// server is a node with drawn settings.
type server struct {
	*proc.Node
	r *round
}

// commonArgs keep a node from waiting, and from saving by itself.
var commonArgs = []string{"--repl-diskless-sync-delay", "0", "--auto-aof-rewrite-percentage", "0"}

func (r *round) draw(without testsettings.Trait) testsettings.Set {
	drawn := testsettings.Draw(r.rnd, without)
	fixed := slices.DeleteFunc(slices.Clone(r.fixed), func(x testsettings.Setting) bool {
		return !slices.ContainsFunc(drawn, func(d testsettings.Setting) bool { return d.Name == x.Name })
	})
	return drawn.With(fixed).Without("auto-aof-rewrite-percentage")
}

// skein starts a node of ours. It keeps its settings over a restart.
func (r *round) skein(more ...string) server {
	settings := r.draw(0)
	s := server{proc.StartNode(r.t, proc.Skein(r.t), append(append(settings.Args(), commonArgs...), more...)...), r}
	r.t.Logf("%s starts with %v", s, settings)
	return s
}

// retune gives a running node other settings. Other programs and older releases may refuse some.
func (s server) retune() {
	var accepted testsettings.Set
	for _, x := range s.r.draw(testsettings.StartupOnly) {
		_, err := s.Do("CONFIG", "SET", x.Name, x.Value)
		if err == nil {
			accepted = append(accepted, x)
		} else if s.Program.Path == proc.Binary(s.r.t) {
			s.r.t.Fatalf("%s: CONFIG SET %s %s: %v", s, x.Name, x.Value, err)
		}
	}
	s.r.t.Logf("%s changes to %v", s, accepted)
}

// pipeline sends commands on a new connection, which may read at a replica of a cluster.
func (s server) pipeline(commands [][]string) []resp.Reply {
	t := s.r.t
	t.Helper()
	nc, err := net.DialTimeout("tcp", s.Addr(), proc.Patience)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()

	replies, err := client.New(nc).Pipeline(proc.ToolPatience, append([][]string{{"READONLY"}}, commands...))
	if err != nil {
		t.Fatalf("%s: %v", s, err)
	}
	return replies[1:]
}

// must is pipeline for commands that have to succeed.
func (s server) must(commands [][]string) []resp.Reply {
	s.r.t.Helper()
	replies := s.pipeline(commands)
	for i, reply := range replies {
		if err := reply.Err(); err != nil {
			s.r.t.Fatalf("%s: %.40q: %v", s, commands[i][:min(len(commands[i]), 6)], err)
		}
	}
	return replies
}

// write brings the values to a stage.
func (s server) write(values []*value, to stageID) {
	s.r.t.Helper()
	var commands [][]string
	for _, v := range values {
		commands = append(commands, v.stages[to].writes...)
	}
	s.must(commands)
}

// check reads the values, and ends the round if any is not as the client wrote it.
func (s server) check(route string, values []*value, at stageID) {
	const shown = 10
	t := s.r.t
	t.Helper()
	var commands [][]string
	for _, v := range values {
		for _, p := range v.stages[at].probes {
			commands = append(commands, p.command)
		}
	}

	replies, wrong := s.pipeline(commands), 0
	for _, v := range values {
		for _, p := range v.stages[at].probes {
			difference := p.check(replies[0], s.r.lateMs)
			replies = replies[1:]
			if difference == "" {
				continue
			}
			wrong++
			if wrong <= shown {
				t.Errorf("%s: %s", v.name, difference)
			}
		}
	}
	if wrong > 0 {
		t.Fatalf("after %s, %d of %d reads at %s are wrong", route, wrong, len(commands), s)
	}
}

// restoreFrom replaces the data of s by DUMP and RESTORE.
func (s server) restoreFrom(from server, values []*value) {
	s.r.t.Helper()
	var reads [][]string
	for _, v := range values {
		reads = append(reads, list("PEXPIRETIME", v.key), list("DUMP", v.key))
	}
	replies, writes := from.must(reads), [][]string{{"FLUSHALL"}}
	for i, v := range values {
		writes = append(writes, list("RESTORE", v.key, strconv.FormatInt(max(replies[2*i].Int, 0), 10), replies[2*i+1].Text(), "ABSTTL"))
	}
	s.must(writes)
}

// migrateTo sends the values with MIGRATE. As in Redis, that delays their expiry by the time that they are on the way.
func (s server) migrateTo(to server, values []*value, options ...string) {
	s.r.t.Helper()
	const batch = 500
	began := time.Now()
	var commands [][]string
	for i, v := range values {
		if i%batch == 0 {
			command := list("MIGRATE", "127.0.0.1", strconv.Itoa(to.Port), "", "0", strconv.FormatInt(proc.Patience.Milliseconds(), 10))
			commands = append(commands, append(append(command, options...), "KEYS"))
		}
		commands[i/batch] = append(commands[i/batch], v.key)
	}
	s.must(commands)
	s.r.lateMs += time.Since(began).Milliseconds() + 1
}

// loadFileOf restarts s with the snapshot of another node.
func (s server) loadFileOf(from server) {
	s.r.t.Helper()
	from.Must("SAVE")
	file, err := os.ReadFile(from.Path("dump.rdb"))
	if err != nil {
		s.r.t.Fatal(err)
	}
	s.Kill()
	if err := os.WriteFile(s.Path("dump.rdb"), file, 0o600); err != nil {
		s.r.t.Fatal(err)
	}
	s.Start()
}

// follow makes s a replica, and waits for its full sync.
func (s server) follow(primary server) {
	s.Must("REPLICAOF", "127.0.0.1", primary.Port)
	s.catchUp(primary)
}

const markKey = hashTag + "Mark"

// catchUp waits until the replica s has applied all that its primary has been sent. It compares no digests, since those
// of two damaged copies are equal.
func (s server) catchUp(primary server) {
	s.r.t.Helper()
	want := strconv.FormatUint(s.r.rnd.Uint64(), 10)
	primary.Must("SET", markKey, want)
	proc.Wait(s.r.t, proc.ToolPatience, "the replica", func() string {
		if got := s.pipeline([][]string{{"GET", markKey}})[0]; got.Text() != want {
			return fmt.Sprintf("%s has the mark %v", s, got)
		}
		return ""
	})
}

func (s server) awaitRewrite() {
	proc.Wait(s.r.t, proc.ToolPatience, "the rewrite", func() string {
		info := s.Info("persistence")
		if info["aof_rewrite_in_progress"] != "0" || info["aof_rewrite_scheduled"] != "0" || info["aof_last_bgrewrite_status"] != "ok" {
			return fmt.Sprint(info)
		}
		return ""
	})
}

// tool runs a command of the skein binary.
func (r *round) tool(args ...string) {
	r.t.Helper()
	if out, err := proc.Run(r.t, proc.ToolPatience, "", proc.Binary(r.t), args...); err != nil {
		r.t.Fatalf("skein %v: %v\n%s", args, err, out)
	}
}
