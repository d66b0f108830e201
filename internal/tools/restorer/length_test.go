package restorer

import (
	"bytes"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/types"
	"github.com/skeindb/skein/skeintest"
)

// A wrong count would fail the restore of a large value under a volatile-* policy.
func TestLengthCheckAgreesWithTheServer(t *testing.T) {
	c, err := client.Login{Dial: client.Dial}.Open(t.Context(), skeintest.Server(t).Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	do := func(args ...string) resp.Reply {
		reply, err := c.Ask(client.ReplyTime, args...)
		if err != nil {
			t.Fatalf("%q: %v", args, err)
		}
		return reply
	}

	const stream = "XADD k 1-1 f v; XADD k 2-1 f v; XADD k 3-1 f v; XADD k 4-1 f v; XGROUP CREATE k g 0; XREADGROUP GROUP g c STREAMS k >"
	for commands, want := range map[string]lengthCheck{
		"RPUSH k a a b":                     {"LLEN", 3},
		"SADD k a b":                        {"SCARD", 2},
		"ZADD k 1 a 2 b":                    {"ZCARD", 2},
		"HSET k a 1 b 2":                    {"HLEN", 2},
		"ARMSET k 1 a 900 b":                {"ARCOUNT", 2},
		stream:                              {"XLEN", 4},
		stream + "; XDEL k 1-1 3-1":         {"XLEN", 2},
		stream + "; XDEL k 1-1 2-1 3-1 4-1": {"XLEN", 0},
		"XGROUP CREATE k g 0 MKSTREAM":      {},
	} {
		for command := range strings.SplitSeq(commands, "; ") {
			do(strings.Fields(command)...)
		}
		payload := do("DUMP", "k").Str
		do("DEL", "k")
		var rewritten bytes.Buffer
		if err := rdb.Rewrite(&rewritten, types.Table(), []byte("k"), rdb.Type(payload[0]), payload[1:len(payload)-payloadOverhead+1]); err != nil {
			t.Fatal(err)
		}

		var got lengthCheck
		err := new(archive.Splitter).Commands(rewritten.Bytes(), func(argv [][]byte, _ []byte) error {
			var args []string
			for _, arg := range argv {
				args = append(args, string(arg))
			}
			got.add(argv, do(args...).Int)
			return nil
		})
		if err != nil || got != want || (got.command != "" && do(got.command, "k").Int != want.elements) {
			t.Errorf("%s: counted %v (%v), want %v", commands, got, err, want)
		}
		do("DEL", "k")
	}
}
