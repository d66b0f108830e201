package engine_test

import (
	"testing"

	"github.com/skeindb/skein/internal/command/route"

	"github.com/skeindb/skein/internal/command/engine"
)

// What clients write to a writable replica expires there: for its readers, for its next
// writer, and in memory. What the primary wrote waits for the primary.
func TestLocalKeysExpireOnReplica(t *testing.T) {
	now := int64(1_700_000_000_000)
	l := newLab(t, func(o *engine.Options) { o.Now = func() int64 { return now } })
	l.SetView(&route.View{Replica: true})
	p := l.OpenPrimary("test", func() {})
	defer p.Close()
	if _, err := p.Replay([]byte("*5\r\n$3\r\nSET\r\n$6\r\ntheirs\r\n$1\r\n1\r\n$2\r\nPX\r\n$3\r\n100\r\n"), func([][]byte, int) {}); err != nil {
		t.Log(err) // more is to come
	}
	conn := &takingConn{}
	s := l.Open(conn)
	do := func(in, want string) {
		t.Helper()
		conn.out = ""
		if s.Feed([]byte(in)); conn.out != want {
			t.Errorf("%q: got %q, want %q", in, conn.out, want)
		}
	}
	do("SET ours 1 PX 100\r\nSET later 1 PX 300\r\nSET again 1 PX 100\r\nSET stays 1\r\nDBSIZE\r\n", "+OK\r\n+OK\r\n+OK\r\n+OK\r\n:5\r\n")
	now += 200
	do("GET ours\r\nSETNX again 2\r\nGET again\r\nPTTL again\r\n", "$-1\r\n:1\r\n$1\r\n2\r\n:-1\r\n")
	l.expirer.Cycle(func() bool { return false })
	do("DBSIZE\r\n", ":4\r\n") // theirs, later, again, stays
	now += 200
	l.expirer.Cycle(func() bool { return true })
	do("DBSIZE\r\n", ":4\r\n") // it had no time
	l.expirer.Cycle(func() bool { return false })
	do("DBSIZE\r\n", ":3\r\n")
}
