package audit

import (
	"bytes"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"
)

func newTrail() (t *Trail, lines func() []string) {
	var out bytes.Buffer
	onlyMessage := func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.MessageKey {
			fmt.Fprintln(&out, a.Value.String())
		}
		return slog.Attr{}
	}
	log := slog.New(slog.NewTextHandler(new(bytes.Buffer), &slog.HandlerOptions{ReplaceAttr: onlyMessage}))
	return New(log), func() []string {
		defer out.Reset()
		return strings.FieldsFunc(out.String(), func(r rune) bool { return r == '\n' })
	}
}

func TestFlushesOfAWholeDayTakeALineAMinute(t *testing.T) {
	trail, lines := newTrail()
	now, flush := time.Unix(0, 0), Call{User: "ci", Addr: "10.0.0.1:1", Name: "flushdb", DB: 3}
	const seconds = 24 * 3600
	for range seconds {
		trail.Add(now, flush)
		now = now.Add(time.Second)
		trail.Tick(now)
	}
	got := lines()
	want := []string{"User ci at 10.0.0.1:1 ran FLUSHDB in database 3",
		"User ci ran FLUSHDB 57 more times within the last minute, most recently at 10.0.0.1:1: FLUSHDB in database 3"}
	if len(got) != mostEqual+seconds/60 || !slices.Equal(got[mostEqual-1:][:2], want) {
		t.Fatalf("%d lines: %q", len(got), got[:min(len(got), 5)])
	}

	for _, other := range []Call{{"ci", "10.0.0.2:1", "flushdb", nil, 3}, {"ann", "10.0.0.1:1", "flushdb", nil, 3}, {"ci", "10.0.0.1:1", "flushdb", nil, 0}} {
		trail.Add(now, other)
		if len(lines()) != 1 {
			t.Errorf("%v is hidden among the others", other)
		}
	}
	trail.Tick(now.Add(period))
	trail.Tick(now.Add(2 * period))
	trail.Add(now, flush)
	if len(lines()) != 1 || len(trail.series) != 1 {
		t.Errorf("after a quiet minute, a call has no line, or %d series are kept", len(trail.series))
	}
}

func TestCallsThatAllDifferAreBoundedAndCounted(t *testing.T) {
	trail, lines := newTrail()
	now := time.Unix(0, 0)
	for slot := range 5000 {
		trail.Add(now, Call{"ann", "10.0.0.1:1", "cluster|setslot", [][]byte{fmt.Append(nil, slot)}, NoDB})
	}
	trail.Close(now)
	if got := lines(); len(got) != mostLines+1 || !strings.Contains(got[mostLines], "CLUSTER SETSLOT 4900 more times") {
		t.Errorf("%d lines, the last: %s", len(got), got[len(got)-1])
	}
}

func TestArgumentsCannotForgeLines(t *testing.T) {
	trail, lines := newTrail()
	trail.Add(time.Unix(0, 0), Call{"zoë", "10.0.0.1:1", "config|set", [][]byte{[]byte("a\nb"), {}, []byte("c d"), bytes.Repeat([]byte("x"), 500)}, NoDB})
	want := `User zoë at 10.0.0.1:1 ran CONFIG SET "a\nb" "" "c d" ` + strings.Repeat("x", mostArgBytes) + "..."
	if got := lines(); !slices.Equal(got, []string{want}) {
		t.Errorf("got %q", got)
	}
}
