package definitions

import (
	"fmt"
	"strings"
	"testing"
)

func sampleFiles() (snapshot, log string) {
	n := &node{w: new(world), files: map[string]string{}}
	f := file{files: n}
	f.replace(Table{"user": {"a": {5, "n+", false, "on ~shop:*"}, "b": {6, "n+", true, ""}, "c": {7, "n+", false, "off"}}})
	f.append(Table{"user": {"d": {8, "n+", false, "on"}}})
	f.append(Table{choiceKind: {"user d": choice{source: fromNode, stored: true}.row()}})
	return n.files[fileSuffix], n.files[logSuffix]
}

func TestNoFlippedBitChangesARow(t *testing.T) {
	snapshot, log := sampleFiles()
	want, err := decodeFile(snapshot, log+"half a line")
	if err != nil || len(want["user"]) != 4 {
		t.Fatalf("the intact files give %s, %v", want, err)
	}
	for bit := range 8 * (len(snapshot+log) - 1) { // without its last byte, the log looks like one after a crash
		text := []byte(snapshot + log)
		text[bit/8] ^= 1 << (bit % 8)
		got, err := decodeFile(string(text[:len(snapshot)]), string(text[len(snapshot):]))
		for at, e := range got.all() {
			if want[at.kind][at.name] != e {
				t.Fatalf("%q gives %s: %v", text, at, e)
			}
		}
		if err == nil && got.String() != want.String() || len(got["user"]) < 2 {
			t.Fatalf("%q gives %s, %v", text, got, err)
		}
	}
}

func TestEveryTruncationIsDamage(t *testing.T) {
	snapshot, _ := sampleFiles()
	n := &node{w: new(world), files: map[string]string{}}
	f := file{files: n}
	_, err := f.read()
	if err != nil {
		t.Errorf("a node without a file gets %v", err)
	}
	for size := range len(snapshot) {
		n.files[fileSuffix] = snapshot[:size]
		_, err = f.read()
		if err == nil {
			t.Errorf("the first %d bytes count as an intact file", size)
		}
	}
}

func TestLogOfAnEarlierSnapshotIsIgnored(t *testing.T) {
	snapshot, log := sampleFiles()
	n := &node{w: new(world), files: map[string]string{fileSuffix: snapshot, logSuffix: log}}
	f := file{files: n}
	f.read()
	f.replace(Table{})
	rows, err := decodeFile(n.files[fileSuffix], log)
	if len(rows) > 0 || err != nil {
		t.Errorf("decodeFile = %s, %v", rows, err)
	}
}

func FuzzDecodeFile(f *testing.F) {
	snapshot, log := sampleFiles()
	f.Add(snapshot, log)
	f.Fuzz(func(t *testing.T, snapshot, log string) {
		rows, _ := decodeFile(snapshot, log)
		for _, row := range rows.all() {
			parseChoice(row)
		}
		h := newHistory(0)
		h.decode(crc(snapshot) + "\n" + snapshot)
	})
}

func TestDamageIsRepairedWithWhatIsInForce(t *testing.T) {
	for _, word := range []string{"first", "second"} {
		inWorld(t, 2, false, func(w *world, a, b *node) {
			a.set(ProxyPort, "alice", "first")
			a.set(OrdinaryPort, "alice", "second")
			b.set(OrdinaryPort, "alice", "second")
			w.do(func() { b.files[fileSuffix] = strings.ReplaceAll(b.files[fileSuffix], word, "z"+word[1:]) })
			b.restart()
			w.endWith("[alice:second] []")
		})
	}
}

func TestCostOfAChangeDoesNotGrowWithTheCatalog(t *testing.T) {
	inWorld(t, 2, false, func(w *world, a, b *node) {
		change := func() { a.set(ProxyPort, "alice", "on") }
		small := testing.AllocsPerRun(10, change)
		many := Table{}
		for i := range 2000 {
			many.Put("user", fmt.Sprint("user", i), Entry{Count: 5, Node: "n+", Text: "on"[:i%2*2], Gone: i%2 == 0})
		}
		a.Merge(many)
		b.Merge(many)
		change()
		bytes := func() (n int) {
			w.do(func() { n = a.writtenBytes + b.writtenBytes + a.sentBytes })
			return n
		}
		before := bytes()
		large := testing.AllocsPerRun(10, change)
		if each := (bytes() - before) / 11; each > 1000 || large > 2*small {
			t.Errorf("a change writes and sends %d bytes, and allocates %v times instead of %v", each, large, small)
		}
		b.set(OrdinaryPort, "alice", "logged")
		b.restart()
		if got := (userFiles{b}).Current("alice"); got.Text != "logged" {
			t.Errorf("after a restart, alice is %v", got)
		}
	})
}
