package types

import (
	"bytes"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/testkit/dialogue"
	"github.com/skeindb/skein/internal/testkit/testlimit"
	"github.com/skeindb/skein/internal/testkit/testredis"
	"github.com/skeindb/skein/internal/testkit/testsettings"
)

// The dialogues are the files testdata/*.txt, here and in the folder of each type. Package dialogue
// describes their format. Each file starts with empty databases. The marks of a request are:
//
//	>~ SMEMBERS s    the order of the elements (pairs) is not fixed: they are sorted
//	>! BITCOUNT k x  redis-server 7.0 answers otherwise: 7.2 differs, or the reply depends on its clock
//	>+ GETDEL k      the next lines are what is propagated ("=>" lines) and the
//	                 keyspace events ("=!" lines), which no reference server tells
//
// Directives: "! time +1500" moves the clock, in milliseconds; files with it are
// not compared with a reference server. "! proto 3" changes the protocol,
// "! db 1" the database, "! replica" lets expired keys be hidden rather than
// deleted, "! stream" is for commands as the primary sends them, "! block" lets commands block: the reply is then "(blocks)", and
// "! retry" runs the blocked command again. "! set HashEntries 4" changes a field
// of command.Limits, "! valkey" the dialect.
//
// Run with -update to rewrite the replies from what the code does; the diff is
// to be read.
var update = flag.Bool("update", false, "rewrite the dialogues from the replies of this code")

// harness is a keyspace with a context to run commands in.
type harness struct {
	t      testing.TB
	heap   *mem.Heap
	st     *store.Store
	table  *command.Table
	c      command.Ctx
	limits command.Limits
	parked [][]byte // the command that blocked

	settings, earlierSettings testsettings.Set // see drawSettings
}

func newHarness(t testing.TB) *harness {
	_, isBench := t.(*testing.B)
	reserve := int64(64 << 20) // small: the race detector has half as much of its own for each harness
	if isBench {
		reserve = 0
	}
	heap, err := mem.New(mem.Options{Poison: !isBench, Reserve: reserve})
	if err != nil {
		t.Fatal(err)
	}
	w := &harness{t: t, heap: heap, st: store.New(heap, Table(), 16), table: command.NewTable(Specs())}
	if strings.HasPrefix(t.Name(), "TestWithEveryRecordCompressed") {
		w.st.CompressAll()
		command.CompressAll(w.table)
	}
	if strings.HasPrefix(t.Name(), "TestWithEveryRecordCompressedOnDisk") {
		w.setMaxDisk(1 << 40)
	}
	w.limits = *command.DefaultLimits()
	w.c = command.Ctx{Writer: &resp.Writer{}, Env: &command.Env{Table: w.table}, LogOn: true, Now: 1_700_000_000_000}
	w.c.Env.SetLimits(&w.limits)
	w.c.DB = w.st.DB(0)
	t.Cleanup(func() {
		w.st.Close()
		w.checkDisk()
		if err := heap.Check(); err != nil {
			t.Error(err)
		}
		heap.Close()
	})
	return w
}

// run runs one command and returns its reply in protocol bytes, valid until the
// next.
func (w *harness) run(args ...[]byte) []byte {
	c := &w.c
	c.Buf = c.Buf[:0]
	spec := w.table.Lookup(args)
	switch {
	case spec == nil:
		c.Error("ERR unknown command '" + string(args[0]) + "'")
	case spec.Run == nil && len(args) > 1:
		c.Error("ERR unknown subcommand '" + string(args[1]) + "'. Try " + strings.ToUpper(spec.Name) + " HELP.")
	case spec.Run == nil || !spec.ArityOK(len(args)):
		c.Error(command.WrongArity(spec.Full))
	default:
		c.Reset(spec, args)
		c.PlanKeys()
		c.Global = spec.NeedsGlobal(args)
		if spec.Name == "dbsize" { // commands take no locks here, and it is their release that publishes the counts
			w.st.LockEachUnless(nil)
			w.st.UnlockGlobal()
		}
		spec.Run(c)
		if c.Unsettled() {
			c.Settle()
		}
		if w.st.IdleAfter() != 0 {
			w.compressKeys()
		}
	}
	return c.Buf
}

// do runs a command given as strings.
func (w *harness) do(args ...string) string {
	argv := make([][]byte, len(args))
	for i, a := range args {
		argv[i] = []byte(a)
	}
	return dialogue.Show(decode(w.t, w.run(argv...)), false)
}

func decode(t testing.TB, b []byte) resp.Reply {
	rd := resp.NewReader(bytes.NewReader(b))
	r, err := rd.Next()
	if err != nil {
		t.Fatalf("bad reply %q: %v", b, err)
	}
	if rest, err := rd.Next(); err == nil {
		t.Fatalf("reply %q goes on with %v", b, rest)
	}
	return r
}

// directive applies a line "! name args" and reports whether a reference server
// cannot follow it.
func (w *harness) directive(line string) (err error) {
	f := strings.Fields(line)
	arg := strings.Join(f[1:], " ")
	switch f[0] {
	case "time":
		ms, err := strconv.ParseInt(strings.TrimPrefix(arg, "+"), 10, 64)
		if err != nil {
			return err
		}
		w.c.Now += ms
	case "proto":
		w.c.Proto, err = strconv.Atoi(arg)
	case "db":
		n, err := strconv.Atoi(arg)
		if err != nil {
			return err
		}
		w.c.DB = w.st.DB(n)
	case "replica":
		w.c.Expire = command.ExpireHide
	case "primary":
		w.c.Expire = command.ExpireDelete
	case "stream":
		w.c.Expire = command.ExpireIgnore
	case "block":
		w.c.MayBlock = true
	case "retry":
	case "valkey":
		w.c.Env.Valkey = true
	case "set":
		n, err := strconv.Atoi(f[2])
		if err != nil {
			return err
		}
		switch f[1] {
		case "HashEntries":
			w.limits.HashEntries = n
		case "SetEntries":
			w.limits.SetEntries = n
		case "SetIntset":
			w.limits.SetIntset = n
		case "ZSetEntries":
			w.limits.ZSetEntries = n
		case "ListSize":
			w.limits.ListSize = n
		case "MaxBulk":
			w.limits.MaxBulk = int64(n)
		case "ActiveExpire":
			w.limits.ActiveExpire = n != 0
		case "ClusterMode":
			w.limits.ClusterMode = n != 0
		case "Importing":
			w.limits.Importing = n != 0
		case "LazyExpire":
			w.limits.LazyExpire = n != 0
		default:
			return fmt.Errorf("unknown limit %q", f[1])
		}
		w.c.Env.SetLimits(&w.limits)
	default:
		return fmt.Errorf("unknown directive %q", f[0])
	}
	return err
}

// answer runs a step and returns the lines of its reply.
func (w *harness) answer(s *dialogue.Step) []string {
	if s.Directive != "" {
		if s.Directive == "retry" {
			w.c.Buf = w.c.Buf[:0]
			w.c.Reset(w.table.Lookup(w.parked), w.parked)
			w.c.PlanKeys()
			w.c.Retry = true
			w.c.Spec.Run(&w.c)
			w.c.Settle()
			return []string{w.outcome(false)}
		}
		if err := w.directive(s.Directive); err != nil {
			w.t.Fatalf("line %d: %v", s.Line, err)
		}
		return nil
	}
	w.c.Changes, w.c.Effects, w.c.Dirty, w.c.NoVerbatim = nil, nil, 0, false
	w.run(s.Argv...)
	lines := []string{w.outcome(s.Mark == '~')}
	if s.Mark == '+' {
		lines = append(lines, w.effects()...)
	}
	return lines
}

func (w *harness) outcome(sorted bool) string {
	if w.c.Blocked != nil {
		w.parked = w.c.Argv
		return "(blocks)"
	}
	return dialogue.Show(decode(w.t, w.c.Buf), sorted)
}

// propagated returns the commands that the engine would propagate.
func (w *harness) propagated() (cmds [][][]byte) {
	c := &w.c
	log := bytes.Clone(c.Effects)
	if !c.NoVerbatim && c.Dirty != 0 {
		log = resp.AppendCommand(log, c.Argv...)
	}
	for rd := resp.NewReader(bytes.NewReader(log)); ; {
		r, err := rd.Next()
		if err != nil {
			return cmds
		}
		var argv [][]byte
		for _, e := range r.Elems {
			argv = append(argv, e.Str)
		}
		cmds = append(cmds, argv)
	}
}

// effects tells what the engine would propagate and notify.
func (w *harness) effects() (lines []string) {
	for _, argv := range w.propagated() {
		var words []string
		for _, a := range argv {
			words = append(words, quoteWord(string(a)))
		}
		lines = append(lines, "=> "+strings.Join(words, " "))
	}
	for _, ch := range w.c.Changes {
		lines = append(lines, "=! "+ch.Event+" "+quoteWord(string(ch.Key)))
	}
	return lines
}

func quoteWord(s string) string {
	if q := strconv.Quote(s); len(q) != len(s)+2 || s == "" || strings.Contains(s, " ") {
		return q
	}
	return s
}

// TestDialogues runs every dialogue in process and compares the replies.
func TestDialogues(t *testing.T) {
	paths := dialogues("*.txt")
	if len(paths) == 0 {
		t.Fatal("no dialogues")
	}
	for _, path := range paths {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".txt"), func(t *testing.T) {
			dialogue.Read(t, path).Check(t, *update, newHarness(t).answer)
		})
	}
}

// TestDialoguesAgainstRedis sends the dialogues to redis-server 7.0, where it is
// installed, and compares the replies written in the files with its. It is what
// keeps -update honest.
func TestDialoguesAgainstRedis(t *testing.T) {
	paths := dialogues("*.txt")
	paths = slices.DeleteFunc(paths, isNewer)
	compareDialogues(t, referenceServer(t), paths)
}

// TestDialoguesAgainstRedis8 does so with redis-server 8.0, for the dialogues of
// what is newer.
func TestDialoguesAgainstRedis8(t *testing.T) {
	peers := os.Getenv("PEERS")
	if peers == "" {
		t.Skip("PEERS names no directory with redis-server 8.0")
	}
	paths := dialogues("*.v8.txt")
	compareDialogues(t, startReference(t, filepath.Join(peers, "redis-server")), paths)
}

// TestDialoguesAgainstRedis88 does so with redis-server 8.8.
func TestDialoguesAgainstRedis88(t *testing.T) {
	server := filepath.Join(os.Getenv("PEERS"), "redis-server-8.8")
	if _, err := os.Stat(server); err != nil {
		t.Skip("PEERS names no directory with redis-server-8.8")
	}
	compareDialogues(t, startReference(t, server), dialogues("*.v88.txt"))
}

// TestDialoguesAgainstValkey9 does so with valkey-server 9, for those of what it
// has beyond Redis.
func TestDialoguesAgainstValkey9(t *testing.T) {
	server := filepath.Join(os.Getenv("PEERS"), "valkey-server")
	if v, _ := exec.Command(server, "--version").Output(); !bytes.Contains(v, []byte("v=9.")) {
		t.Skip("PEERS names no directory with valkey-server 9")
	}
	paths := dialogues("*.v9.txt")
	compareDialogues(t, startReference(t, server), paths)
}

// isNewer reports whether a dialogue is about what redis-server 7.0 does not have.
func isNewer(path string) bool {
	return strings.HasSuffix(path, ".module.txt") || strings.HasSuffix(path, ".v8.txt") || strings.HasSuffix(path, ".v88.txt") || strings.HasSuffix(path, ".v9.txt")
}

func compareDialogues(t *testing.T, conn net.Conn, paths []string) {
	for _, path := range paths {
		steps := dialogue.Read(t, path).Steps
		if slices.ContainsFunc(steps, func(s dialogue.Step) bool { return ownHarness(s.Directive) }) {
			continue
		}
		t.Run(strings.TrimSuffix(filepath.Base(path), ".txt"), func(t *testing.T) {
			ask := func(argv ...[]byte) resp.Reply {
				if _, err := conn.Write(resp.AppendCommand(nil, argv...)); err != nil {
					t.Fatal(err)
				}
				r, err := resp.NewReader(conn).Next()
				if err != nil {
					t.Fatal(err)
				}
				return r
			}
			words := func(s ...string) {
				var argv [][]byte
				for _, w := range s {
					argv = append(argv, []byte(w))
				}
				if err := ask(argv...).Err(); err != nil {
					t.Fatal(err)
				}
			}
			words("FLUSHALL")
			words("RESET")
			for i := range steps {
				s := &steps[i]
				switch f := strings.Fields(s.Directive); {
				case len(f) == 2 && f[0] == "proto":
					words("HELLO", f[1])
				case len(f) == 2 && f[0] == "db":
					words("SELECT", f[1])
				case s.Directive == "":
					got := dialogue.Show(ask(s.Argv...), s.Mark == '~')
					if s.Mark != '!' && len(s.Want) > 0 && got != s.Want[0] {
						t.Errorf("%s:%d: %q\nredis %s\n file %s", path, s.Line, s.Argv, got, s.Want[0])
					}
				}
			}
		})
	}
}

// referenceServer starts redis-server 7.0 with the given arguments, where it is
// installed, and returns a connection to it; the test is skipped where it is not.
func referenceServer(t *testing.T, args ...string) net.Conn {
	server := testredis.Need(t, "redis-server")
	return startReference(t, server, args...)
}

// startReference starts a server and returns a connection to it.
func startReference(t *testing.T, server string, args ...string) net.Conn {
	sock := filepath.Join(t.TempDir(), "s")
	cmd := exec.Command(server, "--port", "0", "--unixsocket", sock, "--save", "", "--dir", t.TempDir())
	cmd.Args = append(cmd.Args, args...)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	var conn net.Conn
	var err error
	for deadline := time.Now().Add(testlimit.Patience); ; {
		if conn, err = net.Dial("unix", sock); err == nil {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("redis-server does not listen: %v", err)
		}
		time.Sleep(5 * time.Millisecond)
	}
	t.Cleanup(func() { conn.Close() })
	if end, limited := t.Deadline(); limited { // one connection serves a whole test, however slow the machine is
		conn.SetDeadline(end)
	}
	return conn
}

// ownHarness reports whether a directive is one that only this code can follow.
func ownHarness(direct string) bool {
	f := strings.Fields(direct)
	return len(f) > 0 && f[0] != "proto" && f[0] != "db" && f[0] != "valkey"
}

// dialogues returns the paths of the dialogues whose names match a pattern.
func dialogues(pattern string) []string {
	ofTypes, _ := filepath.Glob("*/testdata/" + pattern)
	general, _ := filepath.Glob("testdata/" + pattern)
	return append(ofTypes, general...)
}
