package clock

import (
	"testing"
	"testing/synctest"
	"time"
)

func fired(t *Timer) bool {
	select {
	case <-t.C:
		return true
	default:
		return false
	}
}

// In a bubble of synctest the system's time stands still while the test runs, so only Move
// makes something due.
func TestMoveFiresWhatIsDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Clock
		began := c.Now()
		hour, day, tick := c.NewTimer(time.Hour), c.NewTimer(24*time.Hour), c.NewTicker(time.Minute)
		called := make(chan struct{})
		c.AfterFunc(time.Hour, func() { close(called) })
		moves := 0
		forget := c.OnMove(func() { moves++ })

		c.Move(time.Hour - 1)
		if fired(hour) || !fired(tick) || fired(tick) {
			t.Error("just before the hour only the ticker fires, and once")
		}
		c.Move(1)
		if !fired(hour) || fired(day) {
			t.Error("after an hour the timer of an hour fires, and no other")
		}
		<-called
		if got := c.Since(began); got != time.Hour || c.Ahead() != time.Hour || c.Until(began) != -time.Hour {
			t.Errorf("Since = %v, Ahead = %v after an hour", got, c.Ahead())
		}
		if wall := time.Duration(c.Now().UnixNano() - began.UnixNano()); wall != time.Hour {
			t.Errorf("the calendar went on by %v", wall)
		}
		if real := c.Real(c.Now()); !real.Equal(time.Now()) || !c.Real(time.Time{}).IsZero() {
			t.Errorf("Real(Now) = %v, and it is %v", real, time.Now())
		}

		c.Move(24 * time.Hour)
		if day.Stop() || fired(day) {
			t.Error("a timer that has fired is running, or gives its tick after Stop")
		}
		day.Reset(time.Minute)
		if fired(day) || !day.Stop() {
			t.Error("a timer that was reset is not running")
		}
		forget()
		c.Move(time.Hour)
		if fired(day) || moves != 3 {
			t.Errorf("a stopped timer fires, or OnMove was told %d of 3 moves", moves)
		}
		tick.Stop()
		if len(c.running) != 0 {
			t.Errorf("%d timers are left", len(c.running))
		}
	})
}

// A timer fires by the system's time too, and a move only shortens the wait.
func TestTimersGoOnByThemselves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Clock
		began := time.Now()
		timer, tick := c.NewTimer(time.Hour), c.NewTicker(time.Second)
		defer tick.Stop()
		<-tick.C
		<-tick.C
		if took := time.Since(began); took != 2*time.Second {
			t.Errorf("two ticks of a second took %v", took)
		}
		tick.Reset(10 * time.Second)
		<-tick.C
		if took := time.Since(began); took != 12*time.Second {
			t.Errorf("after the next, of ten seconds, it is %v", took)
		}
		c.Move(59 * time.Minute)
		<-timer.C
		if took := time.Since(began); took != time.Minute {
			t.Errorf("an hour, moved by 59 minutes, took %v", took)
		}
		select {
		case <-c.After(time.Second):
		case <-time.After(2 * time.Second):
			t.Error("After is late")
		}
	})
}

func BenchmarkClock(b *testing.B) {
	var c Clock
	start := c.Now()
	b.Run("Since", func(b *testing.B) {
		for b.Loop() {
			c.Since(start)
		}
	})
	b.Run("time.Since", func(b *testing.B) {
		for b.Loop() {
			time.Since(start)
		}
	})
}

func TestHoldDelaysTimersUntilRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Clock
		second, hour := c.NewTimer(time.Second), c.NewTimer(time.Hour)
		release := c.Hold()
		time.Sleep(time.Minute)
		synctest.Wait()
		if fired(second) {
			t.Error("a timer fired while the clock was held")
		}
		release()
		synctest.Wait()
		if due, early := fired(second), fired(hour); !due || early {
			t.Errorf("after the release: overdue timer fired = %v, later timer fired = %v, want true, false", due, early)
		}
		time.Sleep(59 * time.Minute)
		synctest.Wait()
		if !fired(hour) {
			t.Error("the later timer did not fire at its time")
		}
	})
}

func TestAlignedTickersFireTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Clock
		began := c.Now()
		first := c.NewAlignedTicker(100 * time.Millisecond)
		defer first.Stop()
		time.Sleep(30 * time.Millisecond)
		second := c.NewAlignedTicker(100 * time.Millisecond)
		defer second.Stop()
		for _, want := range []time.Duration{100 * time.Millisecond, 200 * time.Millisecond} {
			if a, b := (<-first.C).Sub(began), (<-second.C).Sub(began); a != want || b != want {
				t.Errorf("ticks after %v and %v, want %v", a, b, want)
			}
		}
		c.Move(1050 * time.Millisecond) // they fire at once, and then at the old instants
		<-first.C
		if at := (<-first.C).Sub(began); at != 1300*time.Millisecond {
			t.Errorf("after missed ticks, the next one came after %v", at)
		}
	})
}
