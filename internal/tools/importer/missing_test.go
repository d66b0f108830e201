package importer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/terminal"
)

func TestCommandThatTheTargetLacksIsNamedOnce(t *testing.T) {
	t.Parallel()
	origin, target := servers(t)
	r, out := newRound(t, placeOf(origin), placeOf(target), nil), &operator{}
	r.t.out = terminal.NewProgress(out)
	s := r.from.shards[0]
	if err := r.openFeed(s); err != nil {
		t.Fatal(err)
	}

	for _, name := range []string{"SET", "SPEXPIREAT", "JSON.SET", "spexpireat"} {
		if err := s.feed.(*replicationFeed).mark([]string{name, "k", "1"}); err != nil {
			t.Fatal(err)
		}
	}
	if strings.Count(out.output, "Warning") != 1 || !strings.Contains(out.output, `"SPEXPIREAT"`) {
		t.Errorf("want one warning, about SPEXPIREAT:\n%s", out.output)
	}
}

// redis812 returns an origin with keys in database 0, whose second page of BLESS SCAN is lastPage.
func redis812(lastPage string) *origin {
	serve := func(conn net.Conn) {
		for r := resp.NewReader(conn); ; {
			v, err := r.Next()
			switch {
			case err != nil:
				return
			case v.Elems[0].Text() != "BLESS":
				io.WriteString(conn, "$10\r\ndb0:keys=1\r\n")
			case v.Elems[2].Text() == "0":
				io.WriteString(conn, "*2\r\n+7\r\n*0\r\n")
			default:
				io.WriteString(conn, lastPage)
			}
		}
	}
	o := &origin{place: place{dial: func(context.Context, string) (net.Conn, error) {
		near, far := net.Pipe()
		go serve(far)
		return near, nil
	}}}
	o.knows(map[string]string{"redis_version": "8.12.0"})
	o.shards = []*shard{newShard(o, "origin")}
	return o
}

func TestBlessedKeyIsRefusedByName(t *testing.T) {
	for reply, want := range map[string]string{
		"*2\r\n+0\r\n*0\r\n":               "<nil>",
		"*2\r\n+0\r\n*1\r\n+lock\r\n":      `"lock" of origin cannot be copied: BLESS`,
		"-ERR unknown command 'BLESS'\r\n": "<nil>",
		"-NOPERM no permissions\r\n":       "NOPERM",
	} {
		wantText(t, fmt.Sprint(redis812(reply).checkBlessed(t.Context())), want)
	}
}

func TestBlessedKeysAreLookedForAtTheStartAndTheHandOver(t *testing.T) {
	t.Parallel()
	origin, target := servers(t)
	do(t, origin, "SET k 1")
	from := intercept(origin, func(request string) error {
		if strings.Contains(request, "BLESS") {
			return errors.New("asked for blessed keys")
		}
		return nil
	})

	r := newRound(t, from, placeOf(target), func(r *round) { r.from.blesses = true })
	if r.run(t.Context(), false) == nil || !r.from.blesses {
		t.Error("the hand-over does not depend on BLESS SCAN")
	}
	if r.preflight(t.Context()) == nil {
		t.Error("the start does not depend on BLESS SCAN")
	}
}

func TestSketchesAreComparedWithoutTheirCellSize(t *testing.T) {
	digest := func(info string) sum {
		reply := resp.Reply{Kind: resp.Array}
		for word := range strings.FieldsSeq(info) {
			reply.Elems = append(reply.Elems, resp.Reply{Kind: resp.Bulk, Str: []byte(word)})
		}
		sums, err := digests(func(_ [][]string, each func(int, resp.Reply)) error {
			each(0, reply)
			return nil
		}, []part{{state: state{kind: "CMSk-TYPE"}}})
		if err != nil {
			t.Fatal(err)
		}
		return sums[0]
	}

	ours := digest("width 2 depth 1 count 5")
	if ours != digest("width 2 depth 1 count 5 cell_size 4") || ours == digest("width 2 depth 1 count 6 cell_size 4") {
		t.Error("want the count to matter, and not the cell size")
	}
}
