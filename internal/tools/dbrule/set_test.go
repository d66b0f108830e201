package dbrule

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
)

// The first node always works. Set must succeed only if the second one does too, and must not leave a database held.
func TestSetNeedsEveryNode(t *testing.T) {
	const set, released = "SET 1 5 7", "RELEASE 1"
	for _, tt := range []struct{ trouble, want, lastAtFirst string }{
		{"none", "<nil>", set},
		{"refuses HOLD", "was not changed", released},
		{"slow", "too slowly", released},
		{"refuses SET", "ERR no", set},
		{"ignores the rule", "does not follow it", set},
	} {
		synctest.Test(t, func(t *testing.T) {
			var last string
			c := Cluster{Nodes: []string{"first", "second"}, Do: func(addr string, args ...string) (v resp.Reply, err error) {
				switch {
				case args[0] == "INFO":
					if addr == "first" || tt.trouble != "ignores the rule" {
						v = resp.Reply{Kind: '$', Str: []byte(hashslot.PinsField + ":db1=7\r\n")}
					}
				case addr == "first":
					v.Int, last = 5, strings.Join(args[2:], " ")
				case tt.trouble == "refuses "+args[2]:
					err = resp.ReplyError("ERR no")
				case tt.trouble == "slow":
					time.Sleep(2 * stepTime)
				}
				return v, err
			}}
			if err := c.Set(t.Context(), 1, 7); !strings.Contains(fmt.Sprint(err), tt.want) || last != tt.lastAtFirst {
				t.Errorf("%+v: got %v, and the first node's last command is %q", tt, err, last)
			}
		})
	}
}
