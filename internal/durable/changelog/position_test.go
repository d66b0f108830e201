package changelog

import (
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
)

const idA = "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"

func commandOf(line string) []byte { return resp.AppendCommandStrings(nil, strings.Fields(line)...) }

// The position after each sequence of events, for a node that starts as a replica at offset 100.
func TestPosition(t *testing.T) {
	t.Parallel()
	const size = 1 << 20
	start := Position{State: Known, ID: idA, Offset: 100, DB: 3}
	set := commandOf("SET k v")
	own := func(line string) func(*Log) { return func(l *Log) { l.Append(0, 0, commandOf(line)) } }
	promote := func(l *Log) { l.Fork(size) }
	demote := func(l *Log) { l.Follow(size) }
	fullSync := func(l *Log) { l.Clear(); l.Adopt(idA, 100, 3, size) }
	noTap := func(l *Log) { l.tap = nil }
	for name, tt := range map[string]struct {
		events []func(*Log)
		want   Position
	}{
		"the stream advances it":                    {[]func(*Log){func(l *Log) { l.AppendRaw(5, set) }}, Position{State: Known, ID: idA, Offset: 100 + int64(len(set)), DB: 5}},
		"a message of a client keeps it":            {[]func(*Log){own("PUBLISH c m")}, start},
		"a write of a client ends it":               {[]func(*Log){own("SET k v")}, Position{}},
		"also without a tap":                        {[]func(*Log){noTap, own("SET k v")}, Position{}},
		"also after a promotion and back":           {[]func(*Log){own("SET k v"), promote, demote, func(l *Log) { l.SetComplete(true) }}, Position{}},
		"a full sync brings it back":                {[]func(*Log){own("SET k v"), fullSync}, start},
		"a missed write is reported":                {[]func(*Log){(*Log).MarkMissedWrites}, Position{State: MissedWrites}},
		"dropped data is reported":                  {[]func(*Log){(*Log).Clear}, Position{State: Unsynced}},
		"an import marks it":                        {[]func(*Log){func(l *Log) { l.SetImporting(true) }}, Position{State: Known, ID: start.ID, Offset: start.Offset, DB: start.DB, Importing: true}},
		"an unused history keeps the old position":  {[]func(*Log){promote}, start},
		"so does a dropped backlog":                 {[]func(*Log){promote, (*Log).DropBacklog}, start},
		"unless later writes would not be detected": {[]func(*Log){promote, noTap, (*Log).DropBacklog, demote}, Position{}},
	} {
		l := newLog(time.Now)
		l.cluster, l.tap = true, func(int, int, []byte, int64) {}
		l.restore(start, size)
		l.following = true
		watched := start
		l.watch = func(at Position) { watched = at }
		for _, event := range tt.events {
			event(l)
		}
		if got := l.position(); got != tt.want || l.tap != nil && watched != got {
			t.Errorf("%s: position %+v, watched %+v, want %+v", name, got, watched, tt.want)
		}
	}
}

// A cluster primary counts its writes for the append-only file before it has a replica, and its
// first replica gets the same history.
func TestPositionWithoutABacklog(t *testing.T) {
	t.Parallel()
	l := newLog(time.Now)
	l.cluster, l.tap = true, func(int, int, []byte, int64) {}
	if got := l.position(); got != (Position{}) {
		t.Errorf("position %+v before the first write, want none", got)
	}
	l.Append(2, 2, commandOf("SET k v"))
	want := Position{State: Known, ID: l.id, Offset: int64(len(commandOf("SELECT 2")) + len(commandOf("SET k v"))), DB: 2}
	if got := l.position(); got != want {
		t.Errorf("position %+v, want %+v", got, want)
	}
	l.StartBacklog(1 << 20)
	if got := l.position(); got.ID != want.ID || got.Offset <= want.Offset {
		t.Errorf("position %+v with a backlog, want it to continue %+v", got, want)
	}
}
