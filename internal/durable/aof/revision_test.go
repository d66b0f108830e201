package aof_test

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/durable/aof"
)

// Release 0.3.0 ran the commands in corrected.txt, and wrote the files in 60f1f398-corrected.
func TestCorrectedCommandsKeepTheirEffect(t *testing.T) {
	const (
		before = `{"tags":[["x","y"],["z"]],"some":[[1,2]],"list":[2,3],"n":1.8446744073709552e19,"ids":[1],"names":[{"a":{"b":1}}]}`
		now    = `{"tags":[["z"]],"some":[],"list":[null,2,3],"n":18446744073709551615,"ids":[18446744073709551614,1],"names":[]}`
	)
	text, err := os.ReadFile("testdata/corrected.txt")
	if err != nil {
		t.Fatal(err)
	}
	l, f := openRelease(t, "60f1f398-corrected")
	c := l.withBacklog().Client()
	check := func(when, document string, buckets int) {
		t.Helper()
		if got, n := c.Reply("JSON.GET j").Text(), len(c.Reply("TS.RANGE d - +").Elems); got != document || n != buckets {
			t.Errorf("%s: %s and %d buckets, want %s and %d", when, got, n, document, buckets)
		}
		if at, data := l.files(f).loadInto(emptyNode(t)); data != l.Data() || at != l.Changes.Position() {
			t.Errorf("%s: a restart changes the data or the position", when)
		}
	}
	runIn := func(db string) {
		for line := range strings.Lines("SELECT " + db + "\n" + string(text)) {
			c.Do(strings.TrimSpace(line))
		}
	}
	check("the old log", before, 2)
	runIn("1")
	check("new commands in the old file", now, 1)
	l.rewrite()
	runIn("2")
	check("after a rewrite", now, 1)
}

func TestRevisionOfALog(t *testing.T) {
	const first, latest = command.FirstRevision, command.LatestRevision
	for _, tt := range []struct {
		name    string
		version int
		signs   string
		want    command.Revision
	}{
		{"only commands", 0, "#TS:1", latest},
		{"Redis 7.0", 10, "redis-ver=7.0.15 aof-base=1", latest},
		{"Redis 8.8", 14, "redis-ver=8.8.0 aof-base=1", latest},
		{"Redis 8.8, continued by Skein", 14, "redis-ver=8.8.0 aof-base=1 #POS:0", first},
		{"a copy of dump.rdb", 14, "redis-ver=8.8.0 aof-base=0", first},
		{"59d6a08", 10, "redis-ver=7.2.4 aof-base=1", first},
		{"60f1f398", 14, "skein-aof-position=0", first},
		{"a base of commands", 0, "#END:0", first},
		{"an empty base", 0, "", first},
		{"an annotation", 0, "#REVISION:2 #SUM:0", command.JSONAndRulesRevision},
	} {
		var r aof.Revisions
		r.File(tt.signs == "")
		for sign := range bytes.FieldsSeq([]byte(tt.signs)) {
			if name, value, isAux := bytes.Cut(sign, []byte("=")); isAux {
				r.Aux(tt.version, name, value)
			} else if err := r.Annotation(sign); err != nil {
				t.Error(err)
			}
		}
		if got := r.Current(); got != tt.want {
			t.Errorf("%s: revision %d, want %d", tt.name, got, tt.want)
		}
	}
	if new(aof.Revisions).Annotation([]byte("#REVISION:200\r\n")) == nil {
		t.Error("a later revision is accepted")
	}
}
