package importer

import (
	"errors"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/terminal"
	"github.com/skeindb/skein/skeintest"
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

	for _, name := range []string{"SET", "PHSET", "JSON.SET", "phset"} {
		if err := s.feed.(*replicationFeed).mark([]string{name, "k", "1"}); err != nil {
			t.Fatal(err)
		}
	}
	if strings.Count(out.output, "Warning") != 1 || !strings.Contains(out.output, `"PHSET"`) {
		t.Errorf("want one warning, about PHSET:\n%s", out.output)
	}
}

func TestProtectionFromEvictionIsCopiedAndEnded(t *testing.T) {
	t.Parallel()
	origin, target := servers(t)
	for _, line := range []string{"MSET kept 1 plain 1 released 1", "BLESS SET kept NO-EVICT"} {
		do(t, origin, line)
	}
	for _, line := range []string{"SET released 0", "BLESS SET released NO-EVICT"} {
		do(t, target, line)
	}

	r := newRound(t, placeOf(origin), placeOf(target), func(r *round) { r.t.yes = true })
	if err := errors.Join(r.preflight(t.Context()), r.run(t.Context(), true)); err != nil {
		t.Fatal(err)
	}
	wantText(t, do(t, target, "INFO stats"), "blessed_keys:1\r")
	wantText(t, do(t, target, "BLESS CLEAR kept NO-EVICT"), "1")
}

func TestProtectionReachesEachShardOfTheTarget(t *testing.T) {
	t.Parallel()
	origin, target := skeintest.Server(t, skeintest.Settings{"repl-diskless-sync-delay": "0"}), skeintest.Cluster(t, 2, 0)
	do(t, origin, "MSET a 1 b 1; BLESS SET a NO-EVICT; BLESS SET b NO-EVICT")

	if output, err := importWith(nil, "--now", origin.Addr(), target.Owner("a").Addr()); err != nil {
		t.Fatal(err, output)
	}
	for _, name := range []string{"a", "b"} {
		wantText(t, do(t, target.Owner(name), "INFO stats"), "blessed_keys:1\r")
	}
}

func TestProtectionIsSentAgainWithItsValue(t *testing.T) {
	t.Parallel()
	origin, target := servers(t)
	to := newRound(t, placeOf(origin), placeOf(target), nil).to.writer()
	defer to.close()

	// The writer takes the script for the key, so its tag gives it the slot of k.
	const refusedOnce = "--[[{k}]] if redis.call('INCR', 'tries') == 1 then return {err = 'TRYAGAIN later'} end return redis.call('SET', 'k', 'v')"
	if err := to.run(t.Context(), 0, [][]string{{"EVAL", refusedOnce, "0"}, {"BLESS", "SET", "k", "NO-EVICT"}}, func(int, resp.Reply) {}); err != nil {
		t.Fatal(err)
	}
	wantText(t, do(t, target, "INFO stats"), "blessed_keys:1\r")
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
