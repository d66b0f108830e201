package conformance

import (
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/skeintest"
)

// converse runs lines of "commands => reply". The commands are parted by semicolons, and the reply is the start of the last one's.
func converse(t *testing.T, addr, lines string) {
	t.Helper()
	conn, err := client.Login{Dial: client.Dial}.Open(t.Context(), addr)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for line := range strings.Lines(lines) {
		calls, want, _ := strings.Cut(strings.TrimSpace(line), " => ")
		got := ""
		for call := range strings.SplitSeq(calls, ";") {
			reply, err := conn.Send(strings.Fields(call)...)
			if err != nil {
				t.Fatalf("%s: %v", call, err)
			}
			got = reply.Text()
			if reply.Null {
				got = "null"
			} else if len(reply.Elems) > 0 {
				got = reply.Elems[0].Text()
			}
		}
		if !strings.HasPrefix(got, want) {
			t.Errorf("%s gives %q, want %q", calls, got, want)
		}
	}
}

const execConditions = `DEL {a}n;SET {a}k v;RPUSH {a}l x;GET {a}k => v
	MULTI;INCR {a}n;EXEC IFEQ {a}k v XX {a}l NX {a}none IFNE {a}none v => 1
	MULTI;INCR {a}n;EXEC IFEQ {a}k w => null
	MULTI;INCR {a}n;EXEC NX {a}l => null
	MULTI;INCR {a}n;EXEC IFNE {a}l x => EXECABORT Transaction discarded because of: WRONGTYPE
	MULTI;INCR {a}n;EXEC XX => EXECABORT Transaction discarded because of: invalid check condition syntax
	MULTI;EXEC NX {a}k => null
	WATCH {a}k;MULTI;INCR {a}n;EXEC XX {a}k => 2
	MULTI;INCR {a}n;EXEC NX {b}k => CROSSSLOT
	GET {a}n => 2`

func TestConditionsOfExecAtEveryPort(t *testing.T) {
	t.Parallel()
	c := skeintest.Cluster(t, 2, 0)
	converse(t, c.Owner("a").Addr(), execConditions)
	for _, n := range c.Nodes() {
		converse(t, n.ProxyAddr(), execConditions)
	}
	converse(t, c.Owner("b").Addr(), "MULTI;EXEC NX {a}k => MOVED")
}

func TestConditionsOfExecNeedTheRightToRead(t *testing.T) {
	n, _ := start(t, nil)
	converse(t, n.Addr(), `SET secret v;ACL SETUSER u on nopass +@all %W~secret ~own db=1;AUTH u x => OK
		MULTI;EXEC NX own => EXECABORT Transaction discarded because of: NOPERM
		MULTI;SELECT 1;EXEC NX own => EXECABORT Transaction discarded because of: NOPERM
		SELECT 1;MULTI;PING;EXEC NX own => PONG
		MULTI;PING;EXEC NX secret => EXECABORT Transaction discarded because of: NOPERM`)
}
