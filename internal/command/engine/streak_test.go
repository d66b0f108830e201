package engine_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/command/route"
)

// A pipeline holds a streak's lock exactly while it runs a streak. Method: LONG asks whether any such lock is held, within
// a script or after some commands.
func TestWhichPipelinesTakeTurns(t *testing.T) {
	for _, tt := range []struct {
		name, input string
		held        bool
	}{
		{"scripts on undeclared keys", "SCRIPTED LONG;" + strings.Repeat("SCRIPTED PING;", 7), true},
		{"a few scripts", "SCRIPTED LONG;" + strings.Repeat("SCRIPTED PING;", 6) + "PING;", false},
		{"scripts after a streak", strings.Repeat("INCR k;", 8) + "SCRIPTED LONG;" + strings.Repeat("SCRIPTED PING;", 7), true},
		{"the rest of a batch", strings.Repeat("INCR k;", 8) + "LONG;", false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			held := false
			l := longLab(t, &route.View{}, func(l *lab) { held = l.StreakRuns() })
			s := l.Open(&takingConn{})
			defer s.Close()

			s.Feed([]byte(strings.ReplaceAll(tt.input, ";", "\r\n")))
			if held != tt.held || l.StreakRuns() {
				t.Errorf("held during LONG: %v, want %v; afterwards: %v", held, tt.held, l.StreakRuns())
			}
		})
	}
}

func TestStreakOfOneSlot(t *testing.T) {
	l := newLab(t)
	for input, want := range map[string]int{
		strings.Repeat("INCR k;", 9) + "INCR other;":       9,
		strings.Repeat("INCR {k}a;GET {k}b;", 5) + "PING;": 10,
		strings.Repeat("INCR k;", 7) + "INCR other;":       0,
		strings.Repeat("INCR k;INCR other;", 8):            0,
		strings.Repeat("PING;", 8):                         0,
		strings.Repeat("UNKNOWN k;", 8):                    0,
	} {
		s := l.Open(&takingConn{})
		if got := s.StreakLength([]byte(strings.ReplaceAll(input, ";", "\r\n"))); got != want {
			t.Errorf("%s begins with a streak of %d, want %d", input, got, want)
		}
		s.Close()
	}
}

// Pipelines that wait for a streak go on to the real locks if it hangs, where they can be told BUSY.
func TestHangingStreakHoldsNobody(t *testing.T) {
	l := newScriptLab(t)
	scripts := slices.Repeat([]string{"SCRIPTED INCR,k"}, 8)
	first := l.dial()
	l.holding(first, append([]string{"SCRIPTED HOLD"}, scripts...)...)

	others := []*client{l.dial(), l.dial(), l.dial()}
	for _, c := range others {
		c.send(scripts...)
	}
	l.until("all wait for the lock for undeclared keys", func() bool { return l.Scripts() == 1+len(others) })

	l.goOn()
	l.until("all have ended", func() bool { return l.Scripts() == 0 && !l.StreakRuns() })
	l.holding(l.dial(), append([]string{"SCRIPTED HOLD"}, scripts...)...)
	if !l.StreakRuns() {
		t.Error("pipelines no longer take turns after a streak was overdue")
	}
	l.goOn()
}

// sendWatcher calls a function whenever replies are sent.
type sendWatcher struct {
	nullConn
	sending func()
}

func (c *sendWatcher) Reply([]byte) (bool, error) {
	c.sending()
	return false, nil
}

// A write to a socket takes longer than many commands, so other pipelines run meanwhile.
func TestStreakPausesWhileRepliesAreSent(t *testing.T) {
	l := newLab(t)
	sends := 0
	s := l.Open(&sendWatcher{sending: func() {
		sends++
		if l.StreakRuns() {
			t.Errorf("the streak goes on during send %d", sends)
		}
	}})
	defer s.Close()

	s.Feed([]byte("SETRANGE k 8000 x\r\n" + strings.Repeat("GET k\r\n", 64)))
	if sends < 4 {
		t.Errorf("the replies took %d sends, want several", sends)
	}
}
