package clock

import (
	"strings"
	"testing"
	"time"
)

func TestStamp(t *testing.T) {
	var s Stamp
	if !s.Time().IsZero() {
		t.Errorf("a new stamp is %v", s.Time())
	}
	now := time.Now()
	s.Set(now)
	if got := s.Time(); got.Sub(now) != 0 || !strings.Contains(got.String(), "m=") { // it has a monotonic reading
		t.Errorf("Time = %v, want %v", got, now)
	}
	s.Clear()
	if !s.Time().IsZero() {
		t.Errorf("a cleared stamp is %v", s.Time())
	}
}
