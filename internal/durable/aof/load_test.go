package aof_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime/metrics"
	"slices"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/durable/aof"
	"github.com/skeindb/skein/internal/testkit/labtest"
	"github.com/skeindb/skein/internal/testkit/testlimit"
	"github.com/skeindb/skein/internal/types"
)

const logDir = "data/appendonlydir/"

// put writes a file of the log.
func put(t testing.TB, f disk.FS, name string, content []byte) {
	t.Helper()
	if err := disk.MakeDir(f, logDir); err != nil {
		t.Fatal(err)
	}
	if err := disk.AtomicWrite(f, logDir+name, content, true); err != nil {
		t.Fatal(err)
	}
}

// cmds are commands, a line each.
func cmds(lines ...string) (b []byte) {
	for _, line := range lines {
		b = resp.AppendCommandStrings(b, strings.Fields(line)...)
	}
	return b
}

const oneIncr = "file appendonly.aof.1.incr.aof seq 1 type i\n"

// What a client has written comes back, through increments and bases of both
// kinds, several databases and transactions.
func TestReopen(t *testing.T) {
	for _, asRDB := range []bool{true, false} {
		f := labtest.NewDisk()
		settings := func(s *aof.Settings) { s.RDBPreamble, s.Timestamps = asRDB, !asRDB }
		l := newLab(t, f, "data", settings).open()
		l.Fill(300)
		l.rewrite()
		l.Fill(100)
		want := l.Data()
		if err := l.stop(); err != nil {
			t.Fatal(err)
		}
		l = newLab(t, f, "data", settings).open()
		if got := l.Data(); got != want {
			t.Errorf("RDB %v: the data set is another one", asRDB)
		}
		l.rewrite()
		l.stop()
		l = newLab(t, f, "data", settings).open()
		if got := l.Data(); got != want {
			t.Errorf("RDB %v: the data set is another one after a rewrite", asRDB)
		}
		names, _ := f.ReadDir("data/appendonlydir")
		if len(names) != 3 {
			t.Errorf("files %q", names)
		}
		l.stop()
	}
}

// The last file is cut at every byte: what was whole is loaded, a transaction whole
// or not at all, and what is appended then is found by the next start. The same
// with zeros in place of what is missing.
func TestTornTail(t *testing.T) {
	units := [][]byte{cmds("SELECT 0"), cmds("RPUSH l 1"), []byte("#TS:1795332451\r\n"), cmds("RPUSH l 2"), cmds("MULTI", "RPUSH l 3", "RPUSH l 4", "EXEC"), cmds("RPUSH l 5")}
	whole := []string{"", "", "1", "1", "1 2", "1 2 3 4", "1 2 3 4 5"}
	content := bytes.Join(units, nil)
	for cut := 0; cut <= len(content); cut++ {
		n, at := 0, 0
		for n < len(units) && at+len(units[n]) <= cut {
			at += len(units[n])
			n++
		}
		for _, zeros := range []int{0, 1, 4000} {
			if testlimit.Short() && (zeros > 0) != (cut%2 > 0) || zeros == 1 && testlimit.Short() {
				continue
			}
			f := labtest.NewDisk()
			put(t, f, "appendonly.aof.1.incr.aof", append(bytes.Clone(content[:cut]), make([]byte, zeros)...))
			put(t, f, "appendonly.aof.manifest", []byte(oneIncr))
			l := newLab(t, f, "data", nil).open()
			list := func() string {
				var out []string
				for _, e := range l.Client().Reply("LRANGE l 0 -1").Elems {
					out = append(out, e.Text())
				}
				return strings.Join(out, " ")
			}
			if got := list(); got != whole[n] {
				t.Fatalf("cut at %d, %d zeros: %q, want %q", cut, zeros, got, whole[n])
			}
			l.Client().Do("RPUSH l end")
			l.stop()
			l = newLab(t, f, "data", nil).open()
			if got, want := list(), strings.TrimSpace(whole[n]+" end"); got != want {
				t.Fatalf("cut at %d, %d zeros, next start: %q, want %q", cut, zeros, got, want)
			}
			l.stop()
		}
	}
}

// A command that is understood and meets other data than it was logged with is told of:
// what is behind it counts all the same.
func TestFailedCommandIsTold(t *testing.T) {
	f := labtest.NewDisk()
	put(t, f, "appendonly.aof.1.incr.aof", cmds("SET a 1", "RPUSH a 1", "MULTI", "RPUSH a 2", "SET b 1", "EXEC", "SET c 1"))
	put(t, f, "appendonly.aof.manifest", []byte(oneIncr))
	l := newLab(t, f, "data", nil).open()
	defer l.stop()
	if got := l.Client().Reply("MGET a b c").String(); got != `["1" "1" "1"]` {
		t.Errorf("a, b and c are %s", got)
	}
	if n := l.E.Stats.Unexpected.Load(); n != 2 {
		t.Errorf("%d unexpected errors counted, want 2", n)
	}
	if log := l.Book.String(); strings.Count(log, "command=rpush") != 1 || !strings.Contains(log, "WRONGTYPE") {
		t.Errorf("the log says\n%s", log)
	}
}

// Errors that come from the data, not from the arguments, do not stop the load.
func TestMismatchesAreSkipped(t *testing.T) {
	failing := []string{"INCR text", "INCRBYFLOAT text 1", "INCR max", "HINCRBY h f 1", "RENAME none b", "LSET l 5 x", "XADD s 1-1 a 1",
		"XSETID s 1-1", "XGROUP CREATE s g 0", "XGROUP SETID s none 0", "XGROUP CREATE none g 0", "PFADD text a", "SORT l STORE d"}
	data := []string{"SET text a", "SET max 9223372036854775807", "HSET h f a", "RPUSH l a", "XADD s 5-5 a 1", "XGROUP CREATE s g 0"}
	f := labtest.NewDisk()
	put(t, f, "appendonly.aof.1.incr.aof", cmds(append(data, failing...)...))
	put(t, f, "appendonly.aof.manifest", []byte(oneIncr))
	l := newLab(t, f, "data", nil).open()
	defer l.stop()
	if n := l.E.Stats.Unexpected.Load(); n != int64(len(failing)) {
		t.Errorf("%d unexpected errors counted, want %d", n, len(failing))
	}
}

// What cannot be loaded is refused with the file, the offset and the reason, and
// nothing on disk is changed.
func TestRefused(t *testing.T) {
	base := func(lines ...string) []byte { return cmds(lines...) }
	two := oneIncr + "file appendonly.aof.2.incr.aof seq 2 type i\n"
	tests := []struct {
		name     string
		manifest string
		incr     []byte
		second   []byte
		strict   bool // aof-load-truncated no
		want     string
	}{
		{"unknown option", oneIncr, base("SET a 1", "SET a 2 IFNEWER 1"), nil, false, `appendonly.aof.1.incr.aof: offset 27: command "set": ERR syntax error`},
		{"unknown option, taken for an ID", oneIncr, base("XADD s FUTURE x * a 1"), nil, false, `offset 0: command "xadd": ERR`},
		{"unknown option, taken for a number", oneIncr, base("ZADD z FUTURE x 1 a"), nil, false, `offset 0: command "zadd": ERR`},
		{"unreadable payload", oneIncr, base("RESTORE k 0 payload-of-a-later-version"), nil, false, `offset 0: command "restore": ERR DUMP payload`},
		{"unknown option behind another failure", oneIncr, base("SET a 1", "MULTI", "RPUSH a 1", "SET a 2 IFNEWER 1", "EXEC"), nil, false, `command "set": ERR syntax error`},
		{"database that is missing for MOVE", oneIncr, base("SET a 1", "MOVE a 99"), nil, false, `command "move": ERR DB index`},
		{"too few arguments", oneIncr, base("SET a 1", "SET a"), nil, false, `appendonly.aof.1.incr.aof: offset 27: command "set": ERR wrong number`},
		{"unknown command", oneIncr, base("SET a 1", "NOSUCH x"), nil, false, `appendonly.aof.1.incr.aof: offset 27: Unknown command 'NOSUCH' reading the append only file`},
		{"no command", oneIncr, append(base("SET a 1"), "SET b 2\r\n"...), nil, false, `offset 27: Bad file format reading the append only file: 'S' where a command should begin`},
		{"empty line", oneIncr, append(base("SET a 1"), "\r\n"...), nil, false, `offset 27: Bad file format reading the append only file: '\r' where a command should begin`},
		{"no arguments", oneIncr, []byte("*0\r\n"), nil, false, "offset 0: Bad file format reading the append only file: a command without arguments"},
		{"bad count", oneIncr, []byte("*x\r\n"), nil, false, "offset 1: Bad file format reading the append only file: 'x' in a number"},
		{"huge count", oneIncr, []byte("*9999999999\r\n"), nil, false, "offset 0: Bad file format reading the append only file: a number that is too large"},
		{"bad argument", oneIncr, []byte("*1\r\n+PING\r\n"), nil, false, "offset 4: Bad file format reading the append only file: '+' where an argument should begin"},
		{"wrong length", oneIncr, []byte("*1\r\n$3\r\nPING\r\n"), nil, false, "offset 11: Bad file format reading the append only file: no line end after an argument"},
		{"long annotation", oneIncr, []byte("#" + strings.Repeat("x", 2000) + "\r\n"), nil, false, "offset 0: Bad file format reading the append only file: an annotation without end"},
		{"zeros inside", oneIncr, append(append(base("SET a 1"), 0, 0, 0), base("SET b 1")...), nil, false, `offset 27: Bad file format reading the append only file: '\x00' where a command should begin`},
		{"no such database", oneIncr, base("SELECT 99"), nil, false, `database "99", but only 4 are configured`},
		{"cut, not the last", two, base("SET a 1")[:20], base("SET a 1"), false, "offset 0: Unexpected end of file reading the append only file: it ends in the middle of a command, and it is not the last file of the log"},
		{"transaction open, not the last", two, base("SET a 1", "MULTI"), base("SET a 1"), false, "offset 27: Unexpected end of file reading the append only file: it ends inside a transaction, and it is not"},
		{"cut, and it may not be", oneIncr, base("SET a 1")[:20], nil, true, "offset 0: Unexpected end of file reading the append only file: it ends in the middle of a command, and aof-load-truncated is off"},
		{"missing file", two, base("SET a 1"), nil, false, "appendonly.aof.2.incr.aof"},
		{"bad manifest", "file x\n", nil, nil, false, "manifest: line 1"},
		{"manifest with carriage returns alone", strings.ReplaceAll(two, "\n", "\r"), base("SET a 1"), base("SET a 1"), false, "manifest: line 1: each file needs a line that ends with a line feed"},
		{"empty RDB base", "file appendonly.aof.1.incr.aof seq 1 type i\nfile appendonly.aof.1.base.rdb seq 1 type b\n", base("SET a 1"), nil, false, "appendonly.aof.1.base.rdb: offset 0: the base is empty"},
	}
	for _, tt := range tests {
		f := labtest.NewDisk()
		put(t, f, "appendonly.aof.manifest", []byte(tt.manifest))
		put(t, f, "appendonly.aof.1.incr.aof", tt.incr)
		put(t, f, "appendonly.aof.1.base.rdb", nil)
		if tt.second != nil {
			put(t, f, "appendonly.aof.2.incr.aof", tt.second)
		}
		l := newLab(t, f, "data", func(s *aof.Settings) { s.LoadTruncated = !tt.strict })
		if err := l.aof.Open(); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: %v, want %q", tt.name, err, tt.want)
		}
		if got, _ := disk.ReadFile(f, logDir+"appendonly.aof.1.incr.aof"); !bytes.Equal(got, tt.incr) {
			t.Errorf("%s: the file was changed", tt.name)
		}
		l.aof.Start()
		l.stop()
	}
}

// A file of the old kind, commands or an RDB with commands behind it, is taken
// over, wherever that is interrupted.
func TestUpgrade(t *testing.T) {
	var preamble bytes.Buffer
	w := rdb.NewWriter(&preamble, rdb.WriterOptions{Checksum: true})
	w.Info(&rdb.Info{ServerVersion: "5.0.0"})
	w.Close()
	for name, content := range map[string][]byte{"commands": cmds("SELECT 0", "SET a 1", "INCR n"), "RDB and commands": append(preamble.Bytes(), cmds("SELECT 0", "SET a 1", "INCR n")...)} {
		for at := 1; ; at++ {
			f := labtest.NewDisk()
			if err := disk.AtomicWrite(f, "data/appendonly.aof", content, true); err != nil {
				t.Fatal(err)
			}
			f.StopAt(at)
			l := newLab(t, f, "data", nil)
			err := l.aof.Open()
			f.StopAt(1)
			l.aof.Start()
			l.stop()
			f.Crash(rand.New(rand.NewPCG(uint64(at), 3)))
			l = newLab(t, f, "data", nil).open()
			if got := l.Client().Do("GET n"); got != "$1\r\n1" {
				t.Fatalf("%s, stopped at %d: n is %q", name, at, got)
			}
			l.rewrite()
			l.stop()
			names, _ := f.ReadDir("data/appendonlydir")
			if _, err := f.Stat("data/appendonly.aof"); err == nil || len(names) < 3 {
				t.Fatalf("%s, stopped at %d: files %q", name, at, names)
			}
			if err == nil {
				break
			}
		}
	}
}

// A file of the old kind counts, too, if the log of the new kind has no file left, and
// whatever else has its name there.
func TestUpgradeBesideEmptyManifest(t *testing.T) {
	for name, history := range map[string]string{"other files": "file appendonly.aof.1.base.rdb seq 1 type h\n", "a file of its name": "file appendonly.aof seq 1 type h\n"} {
		f := labtest.NewDisk()
		put(t, f, "appendonly.aof.manifest", []byte(history))
		put(t, f, "appendonly.aof", cmds("SET a old"))
		if err := disk.AtomicWrite(f, "data/appendonly.aof", cmds("SET a 1"), true); err != nil {
			t.Fatal(err)
		}
		for start := range 2 {
			l := newLab(t, f, "data", nil).open()
			if got := l.Client().Do("GET a"); got != "$1\r\n1" {
				t.Errorf("%s, start %d: a is %q", name, start+1, got)
			}
			l.stop()
		}
	}
}

// A server with a saved data set and no log yet begins one with that data, wherever
// that is interrupted; the file stays.
func TestFirstLogBeginsWithTheDump(t *testing.T) {
	for at, finished := 1, false; !finished; at++ {
		f := labtest.NewDisk()
		n := labtest.New(t, f, 16<<20)
		n.Serve()
		n.Fill(50)
		want := n.Data()
		if err := n.Saver.Save(); err != nil {
			t.Fatal(err)
		}
		dump, err := disk.ReadFile(f, n.Saver.Path())
		if err != nil {
			t.Fatal(err)
		}
		n.Close()
		f.StopAt(at)
		l := newLab(t, f, "data", nil)
		finished = l.aof.Open() == nil
		f.StopAt(1)
		l.aof.Start()
		l.stop()
		f.Crash(rand.New(rand.NewPCG(uint64(at), 4)))
		l = newLab(t, f, "data", nil).open()
		if got := l.Data(); got != want {
			t.Fatalf("stopped at %d: another data set", at)
		}
		l.Client().Do("SET after 1")
		path := l.Saver.Path()
		l.stop()
		l = newLab(t, f, "data", nil).open()
		if got := l.Client().Do("GET after"); got != "$1\r\n1" {
			t.Fatalf("stopped at %d: the next write is lost: %q", at, got)
		}
		l.stop()
		if got, err := disk.ReadFile(f, path); err != nil || !bytes.Equal(got, dump) {
			t.Fatalf("stopped at %d: the file was changed: %v", at, err)
		}
	}
}

// One command may have as many arguments as a client may send.
func TestManyArguments(t *testing.T) {
	const n = 1<<20 + 10
	f := labtest.NewDisk()
	put(t, f, "appendonly.aof.manifest", []byte(oneIncr))
	put(t, f, "appendonly.aof.1.incr.aof", cmds("RPUSH l"+strings.Repeat(" x", n)))
	l := newLab(t, f, "data", nil).open()
	if got := l.Client().Do("LLEN l"); got != fmt.Sprintf(":%d", n) {
		t.Errorf("LLEN: %q, want %d", got, n)
	}
}

// What is superseded and what a crash has left does not count, and the former is
// deleted.
func TestHistory(t *testing.T) {
	f := labtest.NewDisk()
	put(t, f, "appendonly.aof.1.base.aof", cmds("SET old 1"))
	put(t, f, "appendonly.aof.2.base.aof", cmds("SET new 1"))
	put(t, f, "appendonly.aof.7.incr.aof", cmds("SET stray 1"))
	put(t, f, "appendonly.aof.3.incr.aof", nil)
	put(t, f, "temp-rewriteaof-bg.aof", cmds("SET temp 1"))
	put(t, f, "appendonly.aof.manifest", []byte("file appendonly.aof.2.base.aof seq 2 type b\nfile appendonly.aof.1.base.aof seq 1 type h\nfile gone seq 1 type h\nfile appendonly.aof.3.incr.aof seq 3 type i\n"))
	l := newLab(t, f, "data", nil).open()
	c := l.Client()
	for key, want := range map[string]string{"new": "$1\r\n1", "old": "$-1", "stray": "$-1", "temp": "$-1"} {
		if got := c.Do("GET " + key); got != want {
			t.Errorf("%s: %q", key, got)
		}
	}
	text, _ := disk.ReadFile(f, logDir+"appendonly.aof.manifest")
	if want := "file appendonly.aof.2.base.aof seq 2 type b\nfile appendonly.aof.3.incr.aof seq 3 type i\n"; string(text) != want {
		t.Errorf("manifest %q", text)
	}
	if _, err := f.Stat(logDir + "appendonly.aof.1.base.aof"); err == nil {
		t.Error("the history is still there")
	}
}

// Reload brings back what is there.
func TestReload(t *testing.T) {
	f := labtest.NewDisk()
	l := newLab(t, f, "data", nil).open()
	l.Fill(50)
	want := l.Data()
	if err := l.aof.Reload(func() { t.Error("the log counts as changed") }); err != nil {
		t.Fatal(err)
	}
	if got := l.Data(); got != want {
		t.Error("another data set after a reload")
	}
	l.Client().Do("SET after 1")
	l.stop()
	if got := newLab(t, f, "data", nil).open().Client().Do("GET after"); got != "$1\r\n1" {
		t.Errorf("written after a reload: %q", got)
	}
}

// Any bytes as the last file: they are loaded, or refused with an error that says
// where; what was loaded can be gone on with. Whatever redis-check-aof's rules call
// whole is loaded in full.
func FuzzLoad(f *testing.F) {
	f.Add(cmds("SELECT 0", "SET a 1", "MULTI", "INCR n", "EXEC"))
	f.Add(cmds("RPUSH l 1 2 3", "EXPIRE l 10", "MULTI", "SET a 2"))
	f.Add(append([]byte("#TS:1795332451\r\n"), cmds("XADD s 1-1 a b", "SADD s 1")...))
	f.Add([]byte("*2\r\n$3\r\nGET\r\n$1\r\na\r"))
	f.Add([]byte("*1\r\n$4\r\nEXEC\r\n\x00\x00"))
	f.Add([]byte("*2\r\n$6\r\nSELECT\r\n$2\r\n-1\r\n*1048577\r\n"))
	f.Add([]byte("*3\r\n$3\r\nSET\r\n$1099511627776\r\n"))
	f.Fuzz(func(t *testing.T, content []byte) {
		fs := labtest.NewDisk()
		put(t, fs, "appendonly.aof.1.incr.aof", content)
		put(t, fs, "appendonly.aof.manifest", []byte(oneIncr))
		l := newLab(t, fs, "data", nil)
		err := l.aof.Open()
		l.aof.Start()
		if err != nil {
			if !strings.Contains(err.Error(), "appendonly.aof.1.incr.aof: offset ") {
				t.Errorf("error %q", err)
			}
			l.stop()
			return
		}
		want := l.Data()
		if got := l.Client().Do("SET end 1"); got != "+OK" {
			t.Fatalf("SET: %q", got)
		}
		l.stop()
		l = newLab(t, fs, "data", nil).open()
		l.Client().Do("DEL end")
		if got := l.Data(); got != want && !strings.Contains(want, " end ") && !bytes.Contains(bytes.ToUpper(content), []byte("EXPIRE")) {
			t.Errorf("%q, then %q", want, got)
		}
		l.stop()
	})
}

// allocated returns the bytes of Go memory that were ever allocated, large objects
// exactly.
func allocated() uint64 {
	s := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(s)
	return s[0].Value.Uint64()
}

// Any bytes as a base: RDB, RDB and commands behind it, or commands. They are
// loaded or refused with the name of the file and the place, and memory is in
// proportion.
//
// One node serves all inputs and gets a log for each: a third of the time went to
// making nodes, and more to the collector behind them.
func FuzzBase(f *testing.F) {
	var file bytes.Buffer
	w := rdb.NewWriter(&file, rdb.WriterOptions{Checksum: true})
	w.Info(&rdb.Info{ServerVersion: "7.0.15", AOFBase: true})
	w.SelectDB(0, 2, 0)
	w.Key(&rdb.Key{Name: []byte("a"), IdleSec: rdb.NoIdle, Freq: rdb.NoFreq}, rdb.TypeString, rdb.AppendString(nil, []byte("1"), false))
	w.Key(&rdb.Key{Name: []byte("n"), ExpireAtMs: 1, IdleSec: 7, Freq: 9}, rdb.TypeString, rdb.AppendString(nil, bytes.Repeat([]byte("x"), 60), true))
	if err := w.Close(); err != nil {
		f.Fatal(err)
	}
	for _, name := range []bool{true, false} {
		f.Add(file.Bytes(), name)
		f.Add(append(bytes.Clone(file.Bytes()), cmds("SELECT 1", "SET b 2", "MULTI", "INCR n", "EXEC")...), name)
		f.Add(cmds("SET b 2", "MULTI", "INCR n"), name)
		f.Add([]byte("REDIS0010\xfe\x00\x02\x01k\x81\x00\x00\x01\x00\x00\x00\x00\x00"), name)
	}
	disk := labtest.NewDisk()
	node := labtest.New(f, disk, 64<<20)
	f.Cleanup(node.Close)
	f.Fuzz(func(t *testing.T, content []byte, byRDB bool) {
		name := "appendonly.aof.1.base.aof"
		if byRDB {
			name = "appendonly.aof.1.base.rdb"
		}
		fs := labtest.NewDisk()
		put(t, fs, name, content)
		put(t, fs, "appendonly.aof.manifest", []byte("file "+name+" seq 1 type b\n"))
		l := onNode(node, fs, "data", nil)
		before := allocated()
		err := l.aof.Open()
		got := allocated() - before
		l.aof.Start()
		defer func() {
			l.aof.Close()
			node.Reset()
		}()
		if got > 8<<20+600*uint64(len(content)) && !bytes.Contains(content, []byte{'*'}) {
			t.Fatalf("%d bytes of file: %d bytes of memory", len(content), got)
		}
		if err != nil {
			if text := err.Error(); !strings.Contains(text, name) || !strings.Contains(text, "offset ") {
				t.Fatalf("error %q", err)
			}
			return
		}
		if got := l.Client().Do("SET end 1"); got != "+OK" {
			t.Fatalf("SET: %q", got)
		}
		if err := l.E.Store.Heap.Check(); err != nil {
			t.Fatal(err)
		}
	})
}

// The check and the loader are of one mind about what is whole.
func TestCheckAgreesWithLoader(t *testing.T) {
	content := cmds("SELECT 0", "SET a 1", "MULTI", "RPUSH l 3", "RPUSH l 4", "EXEC", "INCR n")
	dir := t.TempDir()
	for cut := 0; cut <= len(content); cut += 3 {
		path := filepath.Join(dir, "f.aof")
		if err := os.WriteFile(path, content[:cut], 0o644); err != nil {
			t.Fatal(err)
		}
		var out bytes.Buffer
		code := aof.CheckMain([]string{"--fix", path}, types.Table(), strings.NewReader("y\n"), &out, disk.OS{})
		fixed, _ := os.ReadFile(path)
		f := labtest.NewDisk()
		put(t, f, "appendonly.aof.1.incr.aof", content[:cut])
		put(t, f, "appendonly.aof.manifest", []byte(oneIncr))
		l := newLab(t, f, "data", nil).open()
		l.stop()
		loaded, _ := disk.ReadFile(f, logDir+"appendonly.aof.1.incr.aof")
		if code != 0 || !bytes.Equal(fixed, loaded) {
			t.Errorf("cut at %d: check leaves %d bytes (exit code %d), the loader %d\n%s", cut, len(fixed), code, len(loaded), &out)
		}
	}
}

// A second server in the same place is refused the log, at its start and later, until the
// first one has ended.
func TestLogHasOneServer(t *testing.T) {
	dir := t.TempDir()
	first := newLab(t, disk.OS{}, dir, nil).open()
	first.Client().Do("SET a 1")
	second := newLab(t, disk.OS{}, dir, nil)
	if err := second.aof.Open(); !errors.Is(err, disk.ErrLocked) {
		t.Errorf("Open beside another server: %v", err)
	}
	if err := second.aof.SwitchOn(); !errors.Is(err, disk.ErrLocked) {
		t.Errorf("SwitchOn beside another server: %v", err)
	}
	first.stop()
	if err := second.aof.Open(); err != nil {
		t.Fatal(err)
	}
	if got := second.Client().Do("GET a"); got != "$1\r\n1" {
		t.Errorf("GET a: %q", got)
	}
}

// The error for a damaged log says what to do, and a repair that it recommends works.
func TestDamageComesWithAdvice(t *testing.T) {
	const fix, restore = "skein check-aof --fix ", "Restore data/appendonlydir from a backup"
	good, bad := cmds("SET a 1"), append(cmds("SET a 1"), "garbage"...)
	for _, tt := range []struct {
		name                string
		base, first, second []byte
		want                string
	}{
		{"last increment", nil, good, bad, fix},
		{"increment before an empty one", nil, bad, nil, fix},
		{"earlier increment", nil, bad, good, restore},
		{"damaged command name", nil, good, slices.Concat(good, cmds("MULTI"), cmds("SXT b 1"), cmds("EXEC")), fmt.Sprintf("truncate -s %d data/appendonlydir/second", len(good))},
		{"damaged command name in an earlier increment", nil, cmds("SXT b 1"), good, "restore data/appendonlydir from a backup"},
		{"base cut short", []byte("REDIS0010\xfe"), good, good, restore},
		{"checksum of the base", []byte("REDIS0010\xff12345678"), good, good, restore},
	} {
		f := labtest.NewDisk()
		put(t, f, "appendonly.aof.manifest", []byte("file base seq 1 type b\nfile first seq 1 type i\nfile second seq 2 type i\n"))
		for name, content := range map[string][]byte{"base": tt.base, "first": tt.first, "second": tt.second} {
			put(t, f, name, content)
		}
		err := newLab(t, f, "data", nil).aof.Open()
		_, manifest, found := strings.Cut(fmt.Sprint(err), tt.want)
		if !found {
			t.Errorf("%s: %v, want %q", tt.name, err, tt.want)
		} else if tt.want == fix {
			aof.CheckMain([]string{"--fix", manifest}, types.Table(), strings.NewReader("y\n"), io.Discard, f)
			if got := newLab(t, f, "data", nil).open().Client().Do("EXISTS a"); got != ":1" {
				t.Errorf("%s: EXISTS a after the repair: %q", tt.name, got)
			}
		}
	}
}

// Each repair keeps what it cuts off in a file of its own.
func TestCheckKeepsWhatItCutsOff(t *testing.T) {
	path, good := filepath.Join(t.TempDir(), "log.aof"), cmds("SET a 1")
	for i, tt := range []struct{ tail, suffix, flags string }{
		{"garbage" + string(good), "", "--fix"},
		{"*1\r\n", ".2", "--fix"},
		{"#TS:9\r\n" + string(good), ".3", "--truncate-to-timestamp 8"},
	} {
		if err := os.WriteFile(path, slices.Concat(good, []byte(tt.tail)), 0o600); err != nil {
			t.Fatal(err)
		}
		var out bytes.Buffer
		code := aof.CheckMain(append(strings.Fields(tt.flags), path), types.Table(), strings.NewReader("y\n"), &out, disk.OS{})
		name := fmt.Sprintf("%s.cut-%d%s", path, len(good), tt.suffix)
		left, _ := os.ReadFile(path)
		if kept, err := os.ReadFile(name); code != 0 || !bytes.Equal(left, good) || string(kept) != tt.tail || !strings.Contains(out.String(), name) {
			t.Errorf("repair %d: exit code %d, left %q, kept %q, %v\n%s", i, code, left, kept, err, &out)
		}
	}
}
