package changelog

import (
	"slices"
	"testing"
	"time"
)

func TestAncestryOutlastsPromotionsAndTheBacklog(t *testing.T) {
	l := newLog(time.Now)
	l.StartBacklog(1 << 20)
	l.Append(0, 0, []byte("write"))
	written := l.DataPoint()
	if l.AppendControl([]byte("ping")); l.DataPoint() != written {
		t.Errorf("a PING has moved the data from %v to %v", written, l.DataPoint())
	}
	lost := Point{written.ID, l.Offset() + 1}
	for range 2 {
		l.Fork(1 << 20)
		l.Append(0, 0, []byte("write"))
		l.DropBacklog()
	}
	if !l.Includes(written) || l.Includes(lost) || l.Includes(Point{}) {
		t.Errorf("the ancestors are %v; want %v included, and %v not", l.Ancestors(), written, lost)
	}
	if l.Clear(); l.Includes(written) {
		t.Error("dropped data is still included")
	}
}

func FuzzAncestry(f *testing.F) {
	f.Add(noID + " 7 " + noID + " x")
	f.Fuzz(func(t *testing.T, text string) {
		if a := ParseAncestry(text); len(a) > maxAncestors || !slices.Equal(a, ParseAncestry(a.String())) {
			t.Errorf("%q is read as %v", text, a)
		}
	})
}
