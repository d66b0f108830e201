package repl

import (
	"bufio"
	"io"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command/gate"
)

// viewer is redis-cli --replica: a connection that has got a snapshot without keys and
// said so.
func viewer(t *testing.T, n *node) *bufio.Reader {
	t.Helper()
	c, err := net.Dial("tcp", "127.0.0.1:"+strconv.Itoa(n.port))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	c.SetDeadline(time.Now().Add(patience))
	br := bufio.NewReader(c)
	line := func(want string) string {
		t.Helper()
		for {
			got, err := br.ReadString('\n')
			if err != nil {
				t.Fatal(err)
			}
			if got == "\n" {
				continue
			}
			if !strings.HasPrefix(got, want) {
				t.Fatalf("%q, want %q", got, want)
			}
			return strings.TrimSuffix(got[len(want):], "\r\n")
		}
	}
	io.WriteString(c, "REPLCONF capa eof\r\n")
	line("+OK")
	c.Write(resp.AppendCommandStrings(nil, "REPLCONF", "rdb-filter-only", ""))
	line("+OK")
	io.WriteString(c, "SYNC\r\n")
	mark := line("$EOF:")
	for seen := ""; !strings.HasSuffix(seen, mark); {
		b, err := br.ReadByte()
		if err != nil {
			t.Fatalf("after %q: %v", seen, err)
		}
		seen += string(b)
	}
	c.Write(resp.AppendCommandStrings(nil, "REPLCONF", "ACK", "0"))
	return br
}

func expectCommands(t *testing.T, br *bufio.Reader, commands ...string) {
	t.Helper()
	var want []byte
	for _, c := range commands {
		want = resp.AppendCommandStrings(want, strings.Fields(c)...)
	}
	got := make([]byte, len(want))
	if _, err := io.ReadFull(br, got); err != nil || string(got) != string(want) {
		t.Fatalf("%q, %v, want %q", got, err, want)
	}
}

// Whoever wants no keys gets the commands from its snapshot on, and no PING among them
// before the period of PINGs is over.
func TestFilteredReplicaGetsTheStream(t *testing.T) {
	p := newNode(t, nil)
	p.client().want("SET before 1", "+OK")
	br := viewer(t, p)
	eventually(t, "the replica online", func() bool { return strings.Contains(p.infoText(), "state=online") }, p.infoText)
	p.client().want("SET after 2", "+OK")
	expectCommands(t, br, "SELECT 0", "SET after 2")
}

// A replica that comes before the first tick waits a whole period for its first PING, as any other.
func TestNoPingAtOnceAfterTheStart(t *testing.T) {
	p := newNode(t, func(s *Settings) { s.PingPeriod = time.Hour })
	br := viewer(t, p)
	s := p.repl.node.Settings()
	p.repl.Feed.Tick(&s, time.Now())
	p.client().want("SET k 1", "+OK")
	expectCommands(t, br, "SELECT 0", "SET k 1")
}

// CLIENT PAUSE stops clients, not the signs of life for replicas; a failover's pause stops
// them, too, for its offset must stand still.
func TestPauseKeepsPings(t *testing.T) {
	p := newNode(t, func(s *Settings) { s.PingPeriod = 50 * time.Millisecond })
	p.e.BeginPause(gate.ClientPause, p.e.Now()+60_000, true)
	br := viewer(t, p)
	expectCommands(t, br, "PING", "PING")
	p.e.BeginPause(gate.Failover, p.e.Now()+60_000, false)
	ticks := func() { // some of them: each asks for the settings
		from := p.asked.Load()
		eventually(t, "ticks", func() bool { return p.asked.Load() >= from+10 }, p.infoText)
	}
	ticks() // any PING that was under way is out
	end := p.repl.Offset()
	ticks()
	if got := p.repl.Offset(); got != end {
		t.Errorf("the offset moved from %d to %d during a failover", end, got)
	}
}
