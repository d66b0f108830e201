package mixed

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/skeindb/skein/test/proc"
	"github.com/skeindb/skein/test/workload"
)

// moveIn is a running "skein import".
type moveIn struct {
	t     *testing.T
	cmd   *exec.Cmd
	stdin io.Writer
	ended chan error

	mu  sync.Mutex
	out bytes.Buffer
}

func (m *moveIn) Write(b []byte) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.out.Write(b)
}

func (m *moveIn) said() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.out.String()
}

func startMoveIn(t *testing.T, args ...string) *moveIn {
	t.Helper()
	m := &moveIn{t: t, cmd: exec.Command(proc.Binary(t), append([]string{"import"}, args...)...), ended: make(chan error, 1)}
	m.cmd.Stdout, m.cmd.Stderr = m, m
	var err error
	if m.stdin, err = m.cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if err := m.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { m.ended <- m.cmd.Wait() }()
	t.Cleanup(func() { m.cmd.Process.Kill() })
	return m
}

// says waits for a text.
func (m *moveIn) says(text string) {
	m.t.Helper()
	proc.Wait(m.t, proc.ToolPatience, "import says "+text, func() string {
		if said := m.said(); !strings.Contains(said, text) {
			return "it has said: " + said
		}
		return ""
	})
}

// end waits for its success.
func (m *moveIn) end() {
	m.t.Helper()
	if err := <-m.ended; err != nil {
		m.t.Fatalf("import: %v\n%s", err, m.said())
	}
	m.t.Log(m.said())
}

// Goal: a server of any kind moves in while clients write to it by commands of all
// families, in several databases that are flushed now and then, and to the last key the
// target has the same data, groups of streams and functions.
func TestMoveIn(t *testing.T) {
	forEach(t, func(t *testing.T, r proc.Real) {
		from, to := proc.StartNode(t, r.Program(t)), proc.StartNode(t, proc.Skein(t))
		mix := workload.StartMix(t, from, to)
		mix.Await(500)
		m := startMoveIn(t, from.Addr(), to.Addr())
		m.says("Press Enter")
		mix.Await(500)
		mix.Stop()
		io.WriteString(m.stdin, "\n")
		m.end()
		proc.CompareKeys(t, 16, from, to)
		if got, want := libraries(to), libraries(from); strings.Join(got, " ") != strings.Join(want, " ") {
			t.Errorf("functions are %q, want %q", got, want)
		}
		if out, err := proc.Run(t, proc.ToolPatience, "", proc.Binary(t), "import", from.Addr(), to.Addr()); err == nil || !strings.Contains(out, "name an empty target") {
			t.Errorf("a target with keys: %v, %s", err, out)
		}
	})
}

// Goal: a compaction rule moves in with its open bucket, and so does what it writes during the import.
func TestCompactionRulesMoveIn(t *testing.T) {
	from, to := proc.StartNode(t, proc.Skein(t), "--repl-diskless-sync-delay", "0"), proc.StartNode(t, proc.Skein(t))
	from.Must("TS.CREATE", "raw")
	from.Must("TS.CREATE", "sums")
	from.Must("TS.CREATERULE", "raw", "sums", "AGGREGATION", "sum", 10, 5)
	from.Must("TS.MADD", "raw", 5, 1, "raw", 15, 2)
	m := startMoveIn(t, from.Addr(), to.Addr())
	m.says("Press Enter")
	from.Must("TS.MADD", "raw", 25, 3, "raw", 26, 4)
	io.WriteString(m.stdin, "\n")
	m.end()
	to.Must("TS.MADD", "raw", 27, 5, "raw", 35, 6)
	if got, want := fmt.Sprint(to.Must("TS.RANGE", "sums", "-", "+")), "[[5 1] [15 2] [25 12]]"; got != want {
		t.Errorf("the target has %s, want %s", got, want)
	}
}

// Goal: the import names the rules whose open bucket has samples that are past the retention period, unless they do not matter.
func TestImportNamesIncompleteBuckets(t *testing.T) {
	from, to := proc.StartNode(t, proc.Skein(t), "--repl-diskless-sync-delay", "0"), proc.StartNode(t, proc.Skein(t))
	from.Must("TS.CREATE", "raw", "RETENTION", 10)
	named := map[string]bool{"sum": true, "avg": true, "last": false}
	for aggregator := range named {
		from.Must("TS.CREATE", aggregator)
		from.Must("TS.CREATERULE", "raw", aggregator, "AGGREGATION", aggregator, 100)
	}
	from.Must("TS.MADD", "raw", 1, 1, "raw", 50, 1)
	out, err := proc.Run(t, proc.ToolPatience, "", proc.Binary(t), "import", "--now", "--hold", "1ms", from.Addr(), to.Addr())
	for key, want := range named {
		if err != nil || strings.Contains(out, strconv.Quote(key)) != want || strings.Contains(out, "has everything.") {
			t.Errorf("want %q named: %v; the import ends with %v:\n%s", key, want, err, out)
		}
	}
}

// Goal: no write that a cluster has acknowledged is missing after the hand-over to a
// cluster of another shape, though its clients never stop.
func TestClusterMovesIn(t *testing.T) {
	forEach(t, func(t *testing.T, r proc.Real) {
		real, skein := r.Program(t), proc.Skein(t)
		from := proc.StartClusterOf(t, []proc.Program{real, real, real}, 0)
		to := proc.StartClusterOf(t, []proc.Program{skein, skein, skein, skein}, 0)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		const writers = 6
		var counts [writers]atomic.Int64 // acknowledged
		var wg sync.WaitGroup
		key := func(w int) string { return fmt.Sprint("count:", w) }
		client := from.Client()
		for w := range writers {
			wg.Go(func() {
				for ctx.Err() == nil {
					if n, err := client.Incr(ctx, key(w)).Result(); err == nil {
						counts[w].Store(n)
					}
				}
			})
		}
		m := startMoveIn(t, "--hold", "1h", from.Nodes[1].Addr(), to.Nodes[2].Addr())
		m.says("Press Enter")
		before := counts[0].Load()
		proc.Wait(t, proc.Patience, "more writes", func() string {
			if n := counts[0].Load(); n < before+100 {
				return fmt.Sprint(n)
			}
			return ""
		})
		io.WriteString(m.stdin, "\n")
		m.end()
		cancel()
		wg.Wait()
		for w := range writers {
			if got, want := to.Client().Get(t.Context(), key(w)).Val(), fmt.Sprint(counts[w].Load()); got != want {
				t.Errorf("%s is %s, and %s was acknowledged", key(w), got, want)
			}
		}
	})
}

// Goal: changes that client tracking does not report are at the target after the hand-over.
func TestImportCopiesUntrackedChanges(t *testing.T) {
	forEach(t, func(t *testing.T, r proc.Real) {
		for name, commands := range map[string][]string{
			"consumer groups": {"XREADGROUP GROUP g c STREAMS jobs >", "XACK jobs g 1-1", "XCLAIM jobs g d 0 2-1", "XGROUP CREATE jobs audit $",
				"XGROUP CREATECONSUMER jobs g e", "XSETID jobs 9-9", "XGROUP DESTROY empty g"},
			"swapped databases":  {"SWAPDB 0 1", "SWAPDB 1 5"},
			"statistics reset":   {"SWAPDB 0 1", "CONFIG RESETSTAT"},
			"a deleted function": {"FUNCTION DELETE lib"},
		} {
			t.Run(name, func(t *testing.T) {
				from, to := proc.StartNode(t, r.Program(t)), proc.StartNode(t, proc.Skein(t))
				runAll(from, "XADD jobs 1-1 a b", "XADD jobs 2-1 a b", "XGROUP CREATE jobs g 0", "XGROUP CREATE empty g 0 MKSTREAM", "SET k zero", "COPY jobs k DB 1")
				from.Must("FUNCTION", "LOAD", testLibrary)
				m := startMoveIn(t, from.Addr(), to.Addr())
				m.says("Press Enter")
				runAll(from, commands...)
				io.WriteString(m.stdin, "\n")
				m.end()
				proc.CompareKeys(t, 16, from, to)
				for _, key := range []string{"jobs", "empty"} {
					if got, want := groupsOf(t, to, key), groupsOf(t, from, key); got != want {
						t.Errorf("groups of %s are %s, want %s", key, got, want)
					}
				}
				if got, want := fmt.Sprint(libraries(to)), fmt.Sprint(libraries(from)); got != want {
					t.Errorf("functions are %s, want %s", got, want)
				}
			})
		}
	})
}

const testLibrary = "#!lua name=lib\nredis.register_function('f', function() return 1 end)"

func runAll(n *proc.Node, commands ...string) {
	for _, line := range commands {
		var args []any
		for _, word := range strings.Fields(line) {
			args = append(args, word)
		}
		n.Must(args...)
	}
}

func groupsOf(t *testing.T, n *proc.Node, key string) (text string) {
	for _, g := range n.Client().XInfoGroups(t.Context(), key).Val() {
		text += fmt.Sprintln(g.Name, g.Consumers, g.Pending, g.LastDeliveredID)
	}
	return text
}

// Goal: an import that cannot succeed, or would delete keys without consent, writes nothing; and
// one that names a database touches no other.
func TestImportChecksFirst(t *testing.T) {
	from, to := proc.StartNode(t, proc.Redis7.Program(t)), proc.StartNode(t, proc.Skein(t), "--databases", "2")
	runAll(from, "SET k v", "COPY k three DB 3")
	from.Must("FUNCTION", "LOAD", testLibrary)
	for _, denied := range []string{"function|list", "pexpiretime", "client|pause"} {
		runAll(from, "ACL SETUSER "+strings.ReplaceAll(denied, "|", "-")+" on >pw ~* +@all -"+denied)
	}
	runAll(to, "SET mine v")
	run := func(in string, args ...string) (string, error) {
		return proc.Run(t, proc.ToolPatience, in, proc.Binary(t), append([]string{"import", "--now", "--hold", "1ms"}, args...)...)
	}
	url := func(login string, n *proc.Node, db string) string { return "redis://" + login + n.Addr() + db }
	for _, tt := range []struct{ from, to, says string }{
		{to.Addr(), to.Addr(), "the same server"},
		{from.Addr(), to.Addr(), "keys in database 3, which the target lacks"},
		{from.Addr(), url("", to, "/1"), "also has keys in database 3"},
		{url("function-list:pw@", from, "/0"), to.Addr(), "--no-functions"},
		{url("pexpiretime:pw@", from, "/0"), to.Addr(), "PEXPIRETIME"},
		{url("client-pause:pw@", from, "/0"), to.Addr(), "--stopped"},
		{url("", from, "/0"), to.Addr(), "will delete 1 key "},
	} {
		out, err := run("\n", "--again", tt.from, tt.to)
		if keys := fmt.Sprint(to.Must("KEYS", "*")); err == nil || !strings.Contains(out, tt.says) || keys != "[mine]" {
			t.Errorf("import %s %s: %v, and the target has %s; want %q in:\n%s", tt.from, tt.to, err, keys, tt.says, out)
		}
	}
	if out, err := run("", url("", from, "/3"), url("", to, "/1")); err != nil {
		t.Fatalf("one database: %v\n%s", err, out)
	}
	if out, err := run("yes\n", "--again", url("", from, "/0"), to.Addr()); err != nil {
		t.Fatalf("--again with consent: %v\n%s", err, out)
	}
	if got := fmt.Sprint(to.Must("KEYS", "*"), to.NewClient(1).Keys(t.Context(), "*").Val()); got != "[k] [three]" {
		t.Errorf("databases 0 and 1 have %s, want [k] [three]", got)
	}
}
