package stats

import (
	"math"
	"testing"
)

func TestValues(t *testing.T) {
	for _, tt := range []struct {
		v            Value
		info, metric string
	}{
		{Int(-1), "-1", "-1"},
		{Uint(uint64(math.MaxUint64)), "18446744073709551615", "18446744073709551615"},
		{Float(1.0/3, 2), "0.33", "0.33"},
		{Float(50, 2).In(UnitPercent), "50.00%", "50.00"},
		{Flag(true), "1", "1"},
		{State(true, "up", "down"), "up", "1"},
		{State(false, "ok", "err"), "err", "0"},
	} {
		if info, metric := tt.v.String(), string(tt.v.AppendNumber(nil)); info != tt.info || metric != tt.metric {
			t.Errorf("got %q and %q, want %q and %q", info, metric, tt.info, tt.metric)
		}
	}
}

func TestOnlyTheRequestedSectionIsCollected(t *testing.T) {
	source := SourceFunc(func(s *Set) {
		if s.Begin(Memory) {
			t.Error("section Memory was not asked for")
		}
		if s.Begin(Stats) {
			s.Counter("reads", Int(1), "")
			s.Contribute("reads", 2)
			s.Size("size", 1536, "")
			s.Row("db", "0", Col("keys", Int(5)), Col("state", String("x")))
		}
	})
	if got, want := Lines(source, Stats), "reads:3\r\nsize:1536\r\nsize_human:1.50K\r\ndb0:keys=5,state=x\r\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
