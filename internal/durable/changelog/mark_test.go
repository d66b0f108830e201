package changelog

import (
	"testing"
	"time"
)

func TestMarksOfDifferentHistoriesDoNotCompare(t *testing.T) {
	for name, end := range map[string]func(*Log){"promotion": func(l *Log) { l.Fork(1 << 10) }, "full sync": (*Log).Clear} {
		l := newLog(time.Now)
		old := l.End()
		if !old.At(5).Covers(old) || old.Covers(old.At(5)) || (Mark{}).Covers(Mark{}) {
			t.Fatal("marks of one history are not in the order of their offsets")
		}
		end(l)
		if old.At(1000).Covers(l.End()) || l.End().At(1000).Covers(old) {
			t.Errorf("marks compare across a %s", name)
		}
	}
}
