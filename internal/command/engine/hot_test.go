package engine_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
)

// What many commands are for is found among a hundred thousand keys, whatever the rate,
// with about its share, and is forgotten when the commands go elsewhere.
func TestHottest(t *testing.T) {
	l := newLab(t)
	c := l.dial()
	rnd := rand.New(rand.NewPCG(1, 2))
	send := func(n int, hot string) {
		lines := make([]string, n)
		for i := range lines {
			key := fmt.Sprint("cold:", rnd.IntN(100_000))
			switch x := rnd.IntN(100); {
			case x < 20:
				key = hot
			case x < 25:
				key = hot + ":second"
			}
			lines[i] = "GET " + key
		}
		c.send(lines...)
		c.wantRaw(strings.Repeat("$-1\r\n", n))
	}
	for range 3 {
		send(10_000, "hot")
		l.Hot.Tick()
	}
	keys, slots := l.Hot.Hottest(3)
	for i, want := range []struct {
		key   string
		share float64
	}{{"hot", 0.2}, {"hot:second", 0.05}} {
		if keys[i].Key != want.key || math.Abs(keys[i].Share-want.share) > want.share/2 {
			t.Errorf("place %d: %+v, want %+v", i, keys[i], want)
		}
	}
	if len(keys) != 3 || slots[0].Share < keys[0].Share/2 {
		t.Errorf("keys %+v, slots %+v", keys, slots)
	}
	for range 100 { // the cron goes on for a while, with little to do
		send(50, "new")
		l.Hot.Tick()
	}
	if keys, _ := l.Hot.Hottest(1); keys[0].Key != "new" {
		t.Errorf("the hottest key is %+v, want the new one", keys[0])
	}
}
