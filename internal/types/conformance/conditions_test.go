package conformance

import (
	"io"
	"net"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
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
			got = firstText(reply)
		}
		if !strings.HasPrefix(got, want) {
			t.Errorf("%s gives %q, want %q", calls, got, want)
		}
	}
}

// firstText returns the text of a reply, or of its first element.
func firstText(reply resp.Reply) string {
	switch {
	case reply.Null:
		return "null"
	case len(reply.Elems) > 0:
		return reply.Elems[0].Text()
	}
	return reply.Text()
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

// The proxy port plans a pipeline as a whole, which commands that come one at a time do not test.
func TestConditionsOfExecInAPipelineAtTheProxyPort(t *testing.T) {
	t.Parallel()
	for _, n := range skeintest.Cluster(t, 2, 0).Nodes() {
		conn, err := net.Dial("tcp", n.ProxyAddr())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		conn.SetDeadline(time.Now().Add(time.Minute))
		io.WriteString(conn, strings.ReplaceAll(regexp.MustCompile(" => .*").ReplaceAllString(execConditions, ""), ";", "\n")+"\n")

		replies := resp.NewReader(conn)
		for line := range strings.Lines(execConditions) {
			calls, want, _ := strings.Cut(strings.TrimSpace(line), " => ")
			got := ""
			for range strings.SplitSeq(calls, ";") {
				reply, err := replies.Next()
				if err != nil {
					t.Fatalf("%s: %v", calls, err)
				}
				got = firstText(reply)
			}
			if !strings.HasPrefix(got, want) {
				t.Errorf("%s gives %q, want %q", calls, got, want)
			}
		}
	}
}

func TestConditionsOfExecNeedTheRightToRead(t *testing.T) {
	n, _ := start(t, nil)
	converse(t, n.Addr(), `SET secret v;ACL SETUSER u on nopass +@all %W~secret ~own db=1;AUTH u x => OK
		MULTI;EXEC NX own => EXECABORT Transaction discarded because of: NOPERM
		MULTI;SELECT 1;EXEC NX own => EXECABORT Transaction discarded because of: NOPERM
		SELECT 1;MULTI;PING;EXEC NX own => PONG
		MULTI;PING;EXEC NX secret => EXECABORT Transaction discarded because of: NOPERM`)
}
