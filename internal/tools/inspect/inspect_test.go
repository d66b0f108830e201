package inspect

import (
	"encoding/json"
	"io"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/tools/terminal"
)

func quietTally(top, depth int) *tally {
	return newTally(top, ":", depth, terminal.NewProgress(io.Discard))
}

func TestPrefixOf(t *testing.T) {
	for _, tt := range []struct {
		name  string
		depth int
		want  string
	}{{"user:1:name", 1, "user:"}, {"user:1:name", 2, "user:1:"}, {"user:1", 3, "user:"}, {"plain", 1, ""}, {":", 1, ":"}} {
		if got := quietTally(1, tt.depth).prefixOf([]byte(tt.name)); string(got) != tt.want {
			t.Errorf("the prefix of %q at depth %d is %q, want %q", tt.name, tt.depth, got, tt.want)
		}
	}
}

// A heavy prefix that begins late, among many light ones, is found within the reported error.
func TestManyPrefixes(t *testing.T) {
	const keys, limit = 20000, 64
	tally := quietTally(2, 1)
	tally.prefixes.limit = limit
	var heavy int64
	for i := range keys {
		tally.add(entry{name: []byte(strconv.Itoa(i) + ":x"), kind: "string", bytes: int64(10 + i%7)})
		if i > keys/2 && i%3 == 0 {
			tally.add(entry{name: []byte("heavy:" + strconv.Itoa(i)), kind: "string", bytes: 9})
			heavy += 9
		}
		if len(tally.prefixes.index) > limit || len(tally.largest) > 4 {
			t.Fatalf("%d prefixes and %d keys are kept", len(tally.prefixes.index), len(tally.largest))
		}
	}
	r := tally.report()
	if p := r.Prefixes[0]; p.Text != "heavy:" || p.Bytes > heavy || p.Bytes+r.PrefixErrorBytes < heavy || r.PrefixErrorBytes > r.Bytes/(limit/2) {
		t.Errorf("got %+v with an error of %d, want heavy: with %d", p, r.PrefixErrorBytes, heavy)
	}
	if got := r.Prefixes[0].Bytes + r.Prefixes[1].Bytes + r.OtherPrefixes.Bytes; got != r.Bytes {
		t.Errorf("the rows add up to %d of %d bytes", got, r.Bytes)
	}
}

func TestNamesStayText(t *testing.T) {
	const hostile = "\x1b]0;title\a\u009b2J\u202e\xff\n:key"
	tally := quietTally(5, 1)
	tally.source = hostile
	tally.add(entry{name: []byte(hostile), kind: hostile, bytes: 2, expires: true, ttlMs: 1 << 62})
	tally.add(entry{name: []byte(strings.Repeat("x", 5000) + ":"), kind: "string", bytes: 1, expires: true, ttlMs: -5})
	var table, text strings.Builder
	tally.report().writeTables(&table)
	tally.report().writeJSON(&text)
	for _, out := range []string{table.String(), text.String()} {
		if terminal.EscapeLines(out) != out || len(out) > 4000 {
			t.Errorf("unsafe or long output: %q", out)
		}
	}
	type key struct {
		Base64    []byte `json:"name_base64"`
		Truncated bool
	}
	var r struct{ Largest []key }
	if err := json.Unmarshal([]byte(text.String()), &r); err != nil || len(r.Largest) != 2 || !slices.Equal(r.Largest[0].Base64, []byte(hostile)) || !r.Largest[1].Truncated {
		t.Errorf("%v in %s", err, &text)
	}
}
