package changelog

import (
	"testing"
	"time"
)

func TestQuietEntriesReachEveryReader(t *testing.T) {
	l := newLog(time.Now)
	l.StartBacklog(1 << 20)
	direct, busy, plain := l.Attach(0), l.Attach(0), l.Attach(0)
	busy.Direct = func(int64) bool { return false }
	direct.Direct = func(int64) bool {
		b, _ := l.Next(direct, 0)
		b, _ = l.Next(direct, len(b))
		return b == nil
	}
	for _, r := range l.readers {
		l.Next(r, 0)
	}
	woken := func(step string, want [3]int) {
		t.Helper()
		if got := [3]int{len(direct.wake), len(busy.wake), len(plain.wake)}; got != want {
			t.Errorf("%s: woken %v, want %v", step, got, want)
		}
	}
	end := l.AppendQuietly(0, 0, commandOf("DEL a"))
	woken("appended", [3]int{})
	l.Deliver(end)
	woken("delivered", [3]int{0, 1, 1})
	if lag := lagOf(l, direct); lag != 0 {
		t.Errorf("%d bytes are not read", lag)
	}
	l.AppendQuietly(0, 0, commandOf("DEL b"))
	l.Deliver(0)
	woken("delivered before the file has it", [3]int{1, 1, 1})
}
