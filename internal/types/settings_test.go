package types

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/disk/disktest"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/tunables"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/data/valuefile"
	"github.com/skeindb/skein/internal/testkit/testlimit"
	"github.com/skeindb/skein/internal/testkit/testrecord"
	"github.com/skeindb/skein/internal/testkit/testseed"
	"github.com/skeindb/skein/internal/testkit/testsettings"
)

// drawSettings gives the harness new settings, as CONFIG SET would. A failed test prints the last two sets.
func (w *harness) drawSettings(rnd *rand.Rand, without testsettings.Trait) {
	if w.settings == nil {
		w.t.Cleanup(func() {
			if w.t.Failed() {
				w.t.Logf("settings: %v\nbefore: %v", w.settings, w.earlierSettings)
			}
		})
	}
	w.earlierSettings, w.settings = w.settings, testsettings.Draw(rnd, without|testsettings.StartupOnly)

	c := config.New()
	if err := c.Set(w.settings.Pairs(), true); err != nil {
		w.t.Fatal(err)
	}
	limits := tunables.Limits(c)
	limits.MaxBulk = w.limits.MaxBulk
	w.limits = *limits
	w.c.Env.SetLimits(&w.limits)
	w.st.SetLazyDelete(limits.LazyServerDel)
	w.st.SetCompression(c.StringCompression.Get())
	w.st.SetIdleAfter(c.CompressIdleAfter.Get())
	w.st.SetRoomToExpand(int64(rnd.IntN(2))<<30, int64(rnd.IntN(2))<<30)
	w.setMaxDisk(c.MaxDisk.Get())
	w.st.SetDiskLevels(store.DiskLevels{Load: int64(rnd.IntN(2)) << 30, Return: int64(rnd.IntN(2)) << 30, Write: int64(rnd.IntN(2)) << 30})
}

func (w *harness) setMaxDisk(size int64) {
	if w.st.Disk() == nil {
		file, err := valuefile.New(valuefile.Options{Disk: new(disktest.Scratch), Lost: func(*valuefile.LostError) {}, Failing: func(error) {}})
		if err != nil {
			w.t.Fatal(err)
		}
		w.st.UseDisk(file, valuefile.MinSize)
	}
	if err := w.st.Disk().SetSize(size); err != nil {
		w.t.Fatal(err)
	}
}

// checkDisk checks that each value in the file belongs to a key. Nothing is being freed in the background.
func (w *harness) checkDisk() {
	if w.st.Disk() == nil {
		return
	}
	var keys int64
	for _, db := range w.st.AllDBs() {
		db.EachKey(func(o *store.Obj) bool {
			keys += command.BoolInt(o.OnDisk())
			return true
		})
	}
	if values := w.st.Disk().Values(); values != keys {
		w.t.Errorf("the file has %d values for %d keys", values, keys)
	}
}

// compressKeys stands in for the background walks: it takes the keys of the last command for idle.
func (w *harness) compressKeys() {
	c := &w.c
	for _, k := range c.Keys {
		if o := c.Obj(0); c.DB.Find(k.Slot, k.Hash, c.Argv[k.Arg], o) {
			o.CompressIdle()
			if w.st.Disk() != nil && w.st.Heap.Used()%3 != 0 && o.MovableBytes() > 0 {
				o.MoveToDisk()
			}
		}
	}
}

// Goal: a value is what its client wrote, whatever the settings are and whenever they change.
// Method: random changes go to a model and to a primary, whose replica has other settings. Now and then a node
// gets new settings, copies the value, or loads it from the other node. Both are compared with the model after each step.
func TestValuesUnderChangingSettings(t *testing.T) {
	rnd := rand.New(rand.NewPCG(testseed.Get(t), 13))
	m := &valueModel{rnd: rnd, primary: newHarness(t), replica: newHarness(t)}
	m.replica.c.Expire = command.ExpireIgnore
	nodes := []*harness{m.primary, m.replica}
	rounds := 4000
	if testlimit.Short() || raceEnabled {
		rounds = 200
	}

	for round := range rounds {
		for _, w := range nodes {
			w.drawSettings(rnd, 0)
		}
		m.create(testrecord.New(testrecord.KindOf(uint64(round)), rnd.Uint64()))

		for step := range 20 {
			i := rnd.IntN(2)
			switch w, other := nodes[i], nodes[1-i]; rnd.IntN(10) {
			case 0:
				m.last = "new settings"
				w.drawSettings(rnd, 0)
			case 1:
				m.last = "COPY"
				w.ask("COPY", "k", "copy", "REPLACE")
				w.ask("RENAME", "copy", "k")
			case 2:
				m.last = "RESTORE"
				if payload := other.ask("DUMP", "k"); !payload.Null {
					m.must(w, "RESTORE", "k", "0", payload.Text(), "REPLACE")
				}
			default:
				m.change()
			}

			for i, w := range nodes {
				if err := m.Check(w.ask(m.Kind.Read("k"))); err != nil {
					t.Fatalf("round %d, step %d, %v after %s, on the %s: %v", round, step, m.Kind.Read("k"), m.last, []string{"primary", "replica"}[i], err)
				}
			}
		}
	}
}

// valueModel is what the key k must hold on two nodes.
type valueModel struct {
	testrecord.Record
	rnd              *rand.Rand
	primary, replica *harness
	longest          int    // of new elements
	lastID           int    // of the stream
	last             string // the last step
}

func (m *valueModel) create(rec testrecord.Record) {
	m.Record, m.longest, m.lastID = rec, testsettings.Length(m.rnd, 17000), 1000
	m.write("DEL", "k")
	m.add(rec.Rows...)
}

// change adds, replaces or removes elements.
func (m *valueModel) change() {
	e := testrecord.Element(m.rnd, m.longest)
	if len(m.Rows) == 0 || m.rnd.IntN(2) == 0 {
		m.insert(e)
		return
	}

	i := m.rnd.IntN(len(m.Rows))
	name := m.Rows[i][0]
	switch variant := m.rnd.IntN(3); {
	case m.Kind == testrecord.String:
		m.write("APPEND", "k", e)
		m.Rows[0][0] += e
		return
	case m.Kind == testrecord.List && variant == 0:
		m.write("LSET", "k", strconv.Itoa(i), e)
		m.Rows[i][0] = e
		return
	case m.Kind == testrecord.List && variant == 1:
		m.write("LINSERT", "k", "BEFORE", name, e)
		m.Rows = slices.Insert(m.Rows, m.index(name), []string{e})
		return
	case m.Kind == testrecord.Hash && variant == 0:
		m.write("HEXPIRE", "k", "1000", "FIELDS", "1", name)
		if m.rnd.IntN(2) == 0 {
			m.write("HPERSIST", "k", "FIELDS", "1", name)
		}
		return
	case m.Kind == testrecord.List:
		m.write("LREM", "k", "1", name)
	default:
		m.write([...]string{testrecord.Set: "SREM", testrecord.SortedSet: "ZREM", testrecord.Stream: "XDEL", testrecord.Hash: "HDEL"}[m.Kind], "k", name)
	}
	m.remove(name)
}

// insert adds an element, or replaces the one with the same name.
func (m *valueModel) insert(e string) {
	rows := [][]string{{e}}
	switch m.Kind {
	case testrecord.String:
		m.Rows = nil
	case testrecord.Set:
		m.remove(e)
	case testrecord.SortedSet:
		rows[0] = []string{e, strconv.Itoa(m.rnd.IntN(1 << m.rnd.IntN(40)))}
		m.remove(e)
	case testrecord.Stream:
		m.lastID += 1 + m.rnd.IntN(1<<m.rnd.IntN(40))
		rows[0] = []string{fmt.Sprint(m.lastID, "-0"), testrecord.Field(m.rnd.IntN(2)), e}
	case testrecord.Hash:
		rows = nil
		for i, n := m.rnd.IntN(len(m.Rows)+1), 1+m.rnd.IntN(2)*m.rnd.IntN(8); n > 0; i, n = i+1, n-1 {
			rows = append(rows, []string{testrecord.Field(i), testrecord.Element(m.rnd, m.longest)})
			m.remove(testrecord.Field(i))
		}
	}
	m.add(rows...)

	m.Rows = append(m.Rows, rows...)
	if m.Kind == testrecord.SortedSet {
		slices.SortFunc(m.Rows, func(a, b []string) int {
			x, _ := strconv.Atoi(a[1])
			y, _ := strconv.Atoi(b[1])
			return cmp.Or(cmp.Compare(x, y), cmp.Compare(a[0], b[0]))
		})
	}
}

func (m *valueModel) index(name string) int {
	return slices.IndexFunc(m.Rows, func(row []string) bool { return row[0] == name })
}

// remove deletes the first row with a name from the model.
func (m *valueModel) remove(name string) {
	if i := m.index(name); i >= 0 {
		m.Rows = slices.Delete(m.Rows, i, i+1)
	}
}

// add writes rows to the nodes.
func (m *valueModel) add(rows ...[]string) {
	for _, args := range (testrecord.Record{Kind: m.Kind, Rows: rows}).Write("k") {
		m.write(args...)
	}
}

// write runs a command on the primary, and what that propagates on the replica.
func (m *valueModel) write(args ...string) {
	m.last = args[0]
	c := &m.primary.c
	c.Changes, c.Effects, c.Dirty, c.NoVerbatim = nil, nil, 0, false
	m.must(m.primary, args...)

	for _, argv := range m.primary.propagated() {
		if err := decode(m.replica.t, m.replica.run(argv...)).Err(); err != nil {
			m.replica.t.Fatalf("the replica refuses %.40q: %v", argv, err)
		}
	}
}

func (m *valueModel) must(w *harness, args ...string) {
	if err := w.ask(args).Err(); err != nil {
		w.t.Fatalf("%.40q: %v", args, err)
	}
}
