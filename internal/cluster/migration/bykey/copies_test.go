package bykey

import (
	"cmp"
	"context"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/testkit/labtest"
)

// dialTarget connects to a target whose reply to each request is given by answer; "" is +OK.
func dialTarget(answer func(request string) string) func(context.Context, string, string) (net.Conn, error) {
	return func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		replies := make(chan string, 8) // more than MIGRATE sends at once
		go func() {
			for reply := range replies {
				far.Write([]byte(reply + "\r\n"))
			}
		}()
		go func() {
			defer close(replies)
			for in := resp.NewReader(far); ; {
				v, err := in.Next()
				if err != nil {
					return
				}
				var words []string
				for _, word := range v.Elems[:min(len(v.Elems), 2)] {
					words = append(words, word.Text())
				}
				replies <- cmp.Or(answer(strings.Join(words, " ")), "+OK")
			}
		}()
		return near, nil
	}
}

// sourceOf returns a client of a node with the keys {k}1 and {k}2, whose target is that of dialTarget.
func sourceOf(t *testing.T, o Options, answer func(request string) string) *labtest.Client {
	o.Dial = dialTarget(answer)
	n, m := labtest.New(t, labtest.NewDisk(), 16<<20), New(o)
	t.Cleanup(n.Close)
	t.Cleanup(m.Close)
	n.Serve(m.Specs())
	c := n.Client()
	c.Do("MSET {k}1 v {k}2 v")
	return c
}

// The target has its own {k}2, and its replica stalls. Withdrawing the copies would delete that key.
func TestKeyThatTheTargetAlreadyHadIsNotWithdrawn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sourceOf(t, Options{Cluster: true, Replicas: new(scriptedTarget)}, func(request string) string {
			switch request {
			case "RESTORE-ASKING {k}2":
				return "-BUSYKEY Target key name already exists."
			case "WAIT 1":
				time.Sleep(confirmSlice)
				return ":0"
			case "DEL {k}1":
				t.Error("the keys are deleted at the target")
			}
			return ""
		})
		c.S.Feed(resp.AppendCommandStrings(nil, "MIGRATE", "target", "1", "", "0", "3000", "KEYS", "{k}1", "{k}2"))
		reply := string(c.Take())
		if stay := c.Reply("EXISTS {k}1 {k}2").Int; !strings.Contains(reply, "BUSYKEY") || stay != 2 {
			t.Errorf("the reply is %q, and %d keys stay", reply, stay)
		}
	})
}
