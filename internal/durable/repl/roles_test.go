package repl

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/replclient"
	"github.com/skeindb/skein/internal/durable/role"
)

func TestFailoverNeedsAReplicaThatCanServe(t *testing.T) {
	t.Parallel()
	for _, options := range []string{"capa eof", "capa eof listening-port 7 capa " + replclient.Observer} {
		n := newNode(t, nil)
		tool := n.client()
		tool.want("REPLCONF "+options, "+OK")
		tool.do("PSYNC ? -1")
		n.client().want("FAILOVER", "-ERR FAILOVER requires connected replicas.")
		n.client().want("SET k v", "+OK")
	}
}

func TestSnapshotCountsOnlyOnceItIsAcknowledged(t *testing.T) {
	t.Parallel()
	n := newNode(t, func(s *Settings) { s.PingPeriod = time.Hour })
	replica := n.client()
	replica.want("REPLCONF capa eof listening-port 7", "+OK")
	replica.do("PSYNC ? -1")
	eventually(t, "the snapshot is sent", func() bool { return strings.Contains(n.infoText(), "state=online") }, n.infoText)
	if in, of, _ := n.repl.Feed.InSync(); in != 0 || of != 1 {
		t.Errorf("%d of %d replicas are in sync, want 0 of 1", in, of)
	}
	n.client().want("WAIT 1 1", ":0")
	fmt.Fprint(replica.c, "REPLCONF ACK 0\r\n")
	n.client().want("WAIT 1 0", ":1")
}

// A cluster may elect a replica just as it drops its data.
func TestElectedReplicaFinishesItsLoad(t *testing.T) {
	t.Parallel()
	p, r := newNode(t, nil), newNode(t, nil)
	fill(p.client(), 2000)
	r.repl.node.Data.LoadDelay = func() time.Duration {
		if strings.Contains(r.logs.String(), "The promotion waits") {
			return 0
		}
		return 10 * time.Millisecond
	}
	r.repl.Follow("127.0.0.1", p.port, false)
	eventually(t, "the load begins", func() bool { return r.repl.Role().Phase == role.Loading }, r.infoText)
	r.repl.Promote()
	if got, want := len(r.content()), len(p.content()); got != want || r.repl.IsReplica() {
		t.Errorf("the node is %v with %d of %d keys", r.repl.Role().Phase, got, want)
	}
}

func TestAbortedShutdownLetsAFullSyncGoOn(t *testing.T) {
	t.Parallel()
	p, r := newNode(t, nil), newNode(t, nil)
	r.client().want("SET old 1", "+OK")
	r.repl.BeginStop()
	r.repl.Follow("127.0.0.1", p.port, false)
	eventually(t, "the snapshot arrives", func() bool { return strings.Contains(r.logs.String(), "Flushing old data") }, r.logs.String)
	r.client().want("REPLICAOF NO ONE", "-"+errStopping)
	r.client().want("EXISTS old", ":1")
	r.repl.CancelStop()
	waitForSync(t, p, r)
}

// Writes before REPLICAOF reach the node's replicas. Those after it run as in Redis, but must not
// stay on the node alone.
func TestWritesAroundReplicaOfInATransaction(t *testing.T) {
	t.Parallel()
	p, r := newNode(t, nil), newNode(t, nil)
	attach(t, p, r)
	p.links.cut(true)
	c := p.client()
	c.want("MULTI", "+OK")
	for _, command := range []string{"SET before 1", fmt.Sprint("REPLICAOF 127.0.0.1 ", r.port), "SET after 1"} {
		c.want(command, "+QUEUED")
	}
	c.want("EXEC", "[+OK +OK +OK]")
	reader := r.client()
	eventually(t, "the first write arrives", func() bool { return reader.do("EXISTS before") == ":1" }, r.infoText)
	reader.want("REPLICAOF NO ONE", "+OK")
	p.links.cut(false)
	waitForSync(t, r, p)
}
