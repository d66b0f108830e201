package proxy

import (
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/cluster/proxy/link"
)

func TestUndoRestoresTheOrder(t *testing.T) {
	for _, tt := range []struct {
		pop                  pop
		command, reply, want string
	}{
		{pop{push: "rpush"}, "brpop k 0", "*2 +k +a ", "rpush k a"},
		{pop{counted: true}, "blmpop 0 1 k LEFT COUNT 2", "*2 +k *2 +a +b ", "lpush k b a"},
		{pop{counted: true}, "blmpop 0 1 k RIGHT COUNT 2", "*2 +k *2 +a +b ", "rpush k b a"},
		{pop{push: "zadd"}, "bzpopmin k 0", "*3 +k +a ,1.5 ", "zadd k NX 1.5 a"},
		{pop{counted: true, push: "zadd"}, "bzmpop 0 1 k MIN", "*2 +k *2 *2 +a ,1 *2 +b ,2 ", "zadd k NX 2 b 1 a"},
	} {
		got := tt.pop.undo(link.Words(strings.Fields(tt.command)...), reply(strings.ReplaceAll(tt.reply, " ", "\r\n")).Elems())
		if strings.Join(got, " ") != tt.want {
			t.Errorf("%s is undone by %q, want %s", tt.command, got, tt.want)
		}
	}
}
