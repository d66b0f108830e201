package aof_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/base/disk/disktest"
	"github.com/skeindb/skein/internal/command/effects"
	"github.com/skeindb/skein/internal/durable/aof"
	"github.com/skeindb/skein/internal/durable/changelog"
	"github.com/skeindb/skein/internal/testkit/labtest"
)

// withBacklog makes the node keep a backlog, as its first replica does.
func (l *lab) withBacklog() *lab {
	tail, err := l.Repl.Feed.OpenTail(func() error { return nil })
	if err != nil {
		l.T.Fatal(err)
	}
	tail.Close()
	return l
}

// files are the contents of a log's directory, by name.
type files map[string][]byte

func (l *lab) files(f disk.FS) files {
	if err := l.aof.Flush(); err != nil {
		l.T.Fatal(err)
	}
	names, _ := f.ReadDir(strings.TrimSuffix(logDir, "/"))
	all := files{}
	for _, name := range names {
		all[name], _ = disk.ReadFile(f, logDir+name)
	}
	return all
}

// with returns the files with other content in one of them.
func (all files) with(name string, content []byte) files {
	changed := files{name: content}
	for other, old := range all {
		if other != name {
			changed[other] = old
		}
	}
	return changed
}

// loadInto loads the files into n, and returns the position and the data.
func (all files) loadInto(n *labtest.Node) (changelog.Position, string) {
	n.T.Helper()
	f := labtest.NewDisk()
	for name, content := range all {
		put(n.T, f, name, content)
	}
	n.Reset()
	l := onNode(n, f, "data", nil)
	if err := l.aof.Open(); err != nil {
		n.T.Fatal(err)
	}
	defer l.aof.Close()
	return l.aof.LoadedPosition(), n.Data()
}

func emptyNode(t *testing.T) *labtest.Node {
	l := newLab(t, labtest.NewDisk(), "data", nil)
	return l.Node
}

// roundSizes are values of Engine.ForcedRounds: no rounds, and rounds of some sizes.
var roundSizes = []int64{-1, 1, 1000}

// A log that is cut at any byte has a position, and its data is what the node had at that
// position. The log has several databases, transactions, several deletions in one append,
// PINGs that only the stream has, timestamps, and a change of the ID.
func TestPositionOfALogCutAnywhere(t *testing.T) {
	for _, asRDB := range []bool{true, false} {
		f := labtest.NewDisk()
		l := newLab(t, f, "data", func(s *aof.Settings) { s.RDBPreamble, s.Timestamps = asRDB, !asRDB }).open().withBacklog()
		c := l.Client()
		c.Do("SET old 1")
		l.rewrite()
		type key struct {
			id     string
			offset int64
		}
		had := map[key]string{}
		note := func() {
			at := l.Changes.Position()
			had[key{at.ID, at.Offset}] = l.Data()
		}
		note()
		l.E.Ack = nil // so that entries share a #SUM
		rnd := rand.New(rand.NewPCG(1, 2))
		for i := range 18 {
			switch i % 6 {
			case 0:
				c.Send(fmt.Sprint("SELECT ", rnd.IntN(3)), "INCR n")
			case 1:
				c.Send("MULTI", "INCR n", fmt.Sprint("SELECT ", rnd.IntN(3)), "INCR m", "EXEC")
			case 2:
				l.Repl.Feed.Append(cmds("PING"))
			default:
				c.Send(fmt.Sprint("RPUSH l ", i))
			}
			note()
			if i == 10 {
				l.Changes.ChangeID()
				note()
			}
			if rnd.IntN(4) == 0 {
				l.aof.Flush()
			}
		}
		at := l.Changes.Position()
		del := cmds("DEL absent")
		l.Changes.Append(at.DB, at.DB, bytes.Repeat(del, 2))
		had[key{at.ID, at.Offset + int64(len(del))}] = l.Data()
		l.Repl.Feed.Append(cmds("PING"))
		had[key{at.ID, at.Offset + 2*int64(len(del))}] = l.Data()
		note()

		all, n := l.files(f), emptyNode(t)
		const name = "appendonly.aof.2.incr.aof"
		var last changelog.Position
		for size := range len(all[name]) + 1 {
			if !asRDB && size%10 != 0 && size < len(all[name]) { // only the base differs
				continue
			}
			n.E.ForcedRounds.Store(roundSizes[size%len(roundSizes)])
			got, data := all.with(name, all[name][:size]).loadInto(n)
			if want, ok := had[key{got.ID, got.Offset}]; !ok || data != want || got.Offset < last.Offset {
				t.Fatalf("position %+v after %+v does not describe the data of %q", got, last, all[name][:size])
			}
			last = got
		}
		if want := l.Changes.Position(); last != want {
			t.Errorf("the whole log is at %+v, want %+v", last, want)
		}
	}
}

// Whatever another program does to the commands of a log, the log has no position afterwards.
func TestChangedLogHasNoPosition(t *testing.T) {
	const base, incr = "appendonly.aof.2.base.aof", "appendonly.aof.2.incr.aof"
	f := labtest.NewDisk()
	l := newLab(t, f, "data", func(s *aof.Settings) { s.RDBPreamble = false }).open().withBacklog()
	c := l.Client()
	c.Do("SET old 1")
	l.rewrite()
	c.Do("SET a 1")
	c.Send("SET b 1", "SET c 1", "SET d 1", "SET e 1")
	all, n := l.files(f), emptyNode(t)
	if got, _ := all.loadInto(n); got != l.Changes.Position() {
		t.Fatalf("the unchanged log is at %+v, want %+v", got, l.Changes.Position())
	}
	edit := func(name string, old, new []byte) files {
		if !bytes.Contains(all[name], old) {
			t.Fatalf("no %q in %q", old, all[name])
		}
		return all.with(name, bytes.Replace(all[name], old, new, 1))
	}
	for name, changed := range map[string]files{
		"appended to":                 edit(incr, cmds("SET e 1"), cmds("SET e 1", "SELECT 0", "SET f 1")),
		"cut, then appended to":       edit(incr, cmds("SET c 1", "SET d 1", "SET e 1"), cmds("SET x 1")),
		"cut, then filled up":         edit(incr, cmds("SET e 1"), cmds("SET x 1")),
		"an early command changed":    edit(incr, cmds("SET a 1"), cmds("SET a 2")),
		"a late command removed":      edit(incr, cmds("SET c 1"), nil),
		"two commands swapped":        edit(incr, cmds("SET c 1", "SET d 1"), cmds("SET d 1", "SET c 1")),
		"annotations removed":         all.with(incr, regexp.MustCompile("#.*\n").ReplaceAll(all[incr], nil)),
		"the base changed":            edit(base, []byte("old"), []byte("new")),
		"the base appended to":        all.with(base, append(bytes.Clone(all[base]), cmds("SET x 1")...)),
		"the base replaced":           all.with(base, cmds("SET x 1")),
		"the base removed":            all.with("appendonly.aof.manifest", []byte("file "+incr+" seq 2 type i\n")),
		"the offset in the base only": edit(base, fmt.Appendf(nil, " 0 %s", l.Changes.Position().ID), fmt.Appendf(nil, "0 0 %s", l.Changes.Position().ID)),
	} {
		if got, _ := changed.loadInto(n); got != (changelog.Position{}) {
			t.Errorf("%s: position %+v, want none", name, got)
		}
	}
}

// The position survives every way in which a log begins or changes its files.
func TestPositionAcrossRewrites(t *testing.T) {
	f := labtest.NewDisk()
	l := newLab(t, f, "data", func(s *aof.Settings) { s.KeepHistory = true }).open()
	n := emptyNode(t)
	check := func(when string, all files, want changelog.Position) {
		t.Helper()
		if got, _ := all.loadInto(n); got != want {
			t.Errorf("%s: position %+v, want %+v", when, got, want)
		}
	}
	l.Fill(400)
	for name, content := range l.files(f) {
		if bytes.Contains(content, []byte("\n#")) {
			t.Errorf("%s of a standalone node without replicas has annotations", name)
		}
	}
	check("without a backlog", l.files(f), changelog.Position{})

	l.withBacklog().Fill(400)
	atCut := l.Changes.Position()
	check("after the first replica", l.files(f), atCut)
	l.rewrite()
	l.Fill(10)
	check("after a rewrite", l.files(f), l.Changes.Position())
	manifest := func(lines ...string) files {
		return l.files(f).with("appendonly.aof.manifest", []byte("file appendonly.aof."+strings.Join(lines, "\nfile appendonly.aof.")+"\n"))
	}
	const oldBase, oldIncr, newIncr = "1.base.rdb seq 1 type b", "1.incr.aof seq 1 type i", "2.incr.aof seq 2 type i"
	check("during the rewrite", manifest(oldBase, oldIncr, newIncr), l.Changes.Position())
	check("without the last increment", manifest(oldBase, oldIncr), atCut)
	check("with the new base alone", manifest("2.base.rdb seq 2 type b"), atCut)
	check("without the middle increment", manifest(oldBase, newIncr), changelog.Position{})

	// A script has sent its effects to the replicas alone.
	l.Changes.AppendFor(effects.ToReplicas, 0, 0, cmds("SET x 1"))
	l.Fill(10)
	check("after a write that is not in the file", l.files(f), changelog.Position{})
	l.rewrite()
	l.Fill(10)
	check("after the next rewrite", l.files(f), l.Changes.Position())
	check("during that rewrite", manifest(oldBase, oldIncr, newIncr, "3.incr.aof seq 3 type i"), changelog.Position{})

	l.aof.SwitchOff()
	l.Fill(10)
	l.rewrite()
	check("after a rewrite with appendonly no", l.files(f), l.Changes.Position())
	l.Fill(10)
	if err := l.aof.SwitchOn(); err != nil {
		t.Fatal(err)
	}
	l.aof.AwaitFirstBase(t.Context())
	l.settled()
	check("after appendonly yes", l.files(f), l.Changes.Position())
	l.Fill(10)
	check("after more writes", l.files(f), l.Changes.Position())
}

// A node continues a log that was cut, or that another program has appended to, and the
// log has the node's new position afterwards. Without writes it keeps the old one.
func TestPositionAfterARestart(t *testing.T) {
	for name, change := range map[string]func([]byte) []byte{
		"whole":       func(b []byte) []byte { return b },
		"cut":         func(b []byte) []byte { return b[:len(b)-3] },
		"appended to": func(b []byte) []byte { return append(b, cmds("SELECT 0", "SET x 1")...) },
	} {
		const incr = "appendonly.aof.1.incr.aof"
		f := labtest.NewDisk()
		l := newLab(t, f, "data", nil).open().withBacklog()
		l.Fill(11)
		content := l.files(f)[incr]
		l.stop()
		put(t, f, incr, change(content))
		restart := func() changelog.Position {
			l.stop()
			l = newLab(t, f, "data", nil)
			if err := l.aof.Open(); err != nil {
				t.Fatal(err)
			}
			at := l.aof.LoadedPosition()
			if at.State == changelog.Known {
				l.Changes.Restore(at, new(changelog.Deletions), 10<<20)
			}
			l.aof.Start()
			return at
		}
		first := restart()
		if (first.State == changelog.Known) != (name != "appended to") {
			t.Errorf("%s: position %+v", name, first)
		}
		if got := restart(); got != first {
			t.Errorf("%s: position %+v after a second restart, want %+v", name, got, first)
		}
		l.withBacklog().Fill(3)
		want := l.Changes.Position()
		if want.ID == first.ID || want.PrevID != first.ID || want.ForkOffset != first.Offset {
			t.Errorf("%s: new writes are at %+v, which is no fork of %+v", name, want, first)
		}
		if got := restart(); got != want {
			t.Errorf("%s: position %+v after new writes, want %+v", name, got, want)
		}
	}
}

// openRelease opens the files that a release has written.
func openRelease(t *testing.T, release string) (*lab, *disktest.FS) {
	dir := "testdata/" + release + "/"
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	f := labtest.NewDisk()
	for _, e := range entries {
		content, err := os.ReadFile(dir + e.Name())
		if err != nil {
			t.Fatal(err)
		}
		put(t, f, e.Name(), content)
	}
	return newLab(t, f, "data", nil).open(), f
}

// The files of a cluster node of release 0.3.0 load with their position, and name no shard.
func TestLogWithoutOrigin(t *testing.T) {
	l, _ := openRelease(t, "60f1f398")
	if got := l.Client().Do("EXISTS base list"); got != ":2" {
		t.Errorf("the keys of the old files: %s", got)
	}
	if at := l.aof.LoadedPosition(); at.State != changelog.Known || at.Offset == 0 || l.Changes.Origin() != "" {
		t.Errorf("position %+v and origin %q, want a position and no origin", at, l.Changes.Origin())
	}
}

// The files of release 0.2.0 load, have no position, and get one when they are continued.
func TestLogOfAnOlderRelease(t *testing.T) {
	l, f := openRelease(t, "59d6a08")
	c := l.Client()
	if got := fmt.Sprint(c.Do("EXISTS base"), c.Do("LLEN list"), c.Do("SELECT 2"), c.Do("EXISTS other")); got != ":1:2+OK:1" {
		t.Errorf("the keys of the old files: %s", got)
	}
	if got := l.aof.LoadedPosition(); got != (changelog.Position{}) {
		t.Errorf("position %+v, want none", got)
	}
	l.withBacklog().Fill(3)
	if got, data := l.files(f).loadInto(emptyNode(t)); got != l.Changes.Position() || data != l.Data() {
		t.Errorf("position %+v after new writes, want %+v and the same data", got, l.Changes.Position())
	}
}
