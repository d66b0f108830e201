package repl

import (
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/durable/repl/local"
)

// aheadBlock is the unit in which a replica keeps the stream in memory.
const aheadBlock = 16 << 10

func withOverflow(s *Settings) {
	s.OverflowFrom, s.SyncDiskLimit, s.SyncBuffer = 1, 1<<30, 2*aheadBlock
}

// A sync succeeds although more is written meanwhile than both nodes may keep in memory.
func TestReplicaKeepsTheStreamOnDisk(t *testing.T) {
	t.Parallel()
	p, r := newNode(t, withOverflow), newNode(t, withOverflow)
	p.change(func(s *Settings) { s.BacklogSize, s.OutputHard, s.WriteFloor = 16<<10, 1<<20, 0 })
	release := holdKeys(&p.repl.node.Data.SaveDelay)
	defer release()
	c := p.client()
	fill(c, 1000)
	r.repl.Follow("127.0.0.1", p.port, false)
	r.awaitLine("over a second connection")
	p.awaitInfo("state=wait_bgsave")
	const piece = 100 << 10
	for i := range int64(30) {
		c.do("APPEND long " + strings.Repeat(string(rune('a'+i%26)), piece))
		eventually(t, "the stream on the replica's disk", func() bool { return r.repl.Replica.Ahead().OnDisk > i*piece }, r.infoText)
	}
	c.want("WAIT 1 10", ":0")
	release()
	waitForSync(t, p, r)
	if full, kept, peak := p.repl.Feed.Stats.Full.Load(), r.repl.Replica.Ahead().OnDisk, r.repl.Replica.Ahead().PeakInMemory; full != 1 || kept != 0 || peak > 2*aheadBlock {
		t.Errorf("%d full syncs, %d bytes still on disk, %d in memory at most", full, kept, peak)
	}
}

func TestSyncAfterAFailedOneUsesNoDisk(t *testing.T) {
	t.Parallel()
	p, r := newNode(t, withOverflow), newNode(t, withOverflow)
	release := holdKeys(&p.repl.node.Data.SaveDelay)
	defer release()
	fill(p.client(), 1000)
	r.repl.Follow("127.0.0.1", p.port, false)
	r.awaitLine("over a second connection")
	p.repl.Feed.DropAll()
	p.awaitLine("Background transfer error")
	release()
	waitForSync(t, p, r)
	if n := strings.Count(r.logs.String(), "over a second connection"); n != 1 {
		t.Errorf("%d syncs over two connections", n)
	}
}

// slowFile is a spool whose reads wait until open is closed.
type slowFile struct {
	local.Spool
	open <-chan struct{}
}

func (f slowFile) ReadAt(b []byte, at int64) (int, error) {
	<-f.open
	return f.Spool.ReadAt(b, at)
}

// Until a replica has applied what it kept, it is not in sync. It applies all of it, even without its primary.
func TestReplicaAppliesItsDiskWithoutThePrimary(t *testing.T) {
	t.Parallel()
	for _, loss := range []string{"after the load", "during the load", "while paused", "by CLIENT KILL"} {
		t.Run(loss, func(t *testing.T) { loseThePrimary(t, loss) })
	}
}

func loseThePrimary(t *testing.T, loss string) {
	p, r := newNode(t, withOverflow), newNode(t, withOverflow)
	open, create := make(chan struct{}), r.repl.node.NewSpool
	letRead := sync.OnceFunc(func() { close(open) })
	defer letRead()
	var files atomic.Int32
	r.repl.node.NewSpool = func() (local.Spool, error) {
		file, err := create()
		if files.Add(1) > 1 { // the first is for the snapshot
			file = slowFile{file, open}
		}
		return file, err
	}
	release := holdKeys(&p.repl.node.Data.SaveDelay)
	defer release()
	c := p.client()
	fill(c, 1000)
	r.repl.Follow("127.0.0.1", p.port, false)
	eventually(t, "the snapshot's file", func() bool { return files.Load() == 1 }, r.infoText)
	for range 10 {
		c.do("APPEND long " + strings.Repeat("x", 100_000))
	}
	c.do("SET padding " + strings.Repeat("x", 200_000))
	eventually(t, "the stream on the replica's disk", func() bool { return r.repl.Replica.Ahead().OnDisk > 1_100_000 }, r.infoText)
	letLoad := holdKeys(&r.repl.node.Data.LoadDelay)
	defer letLoad()
	release()
	if loss == "during the load" {
		r.awaitLine("Loading DB in memory")
		r.links.cut(true)
		r.awaitLine("will still be applied")
	}
	letLoad()
	r.awaitLine("Starting to stream replication buffer")
	if got := r.info("master_link_status") + r.info("master_sync_in_progress") + r.info("slave_priority"); got != "down10" {
		t.Errorf("with writes on its disk, the replica reports:\n%s", r.infoText())
	}
	r.links.cut(true)
	switch loss {
	case "while paused":
		r.client().want("CLIENT PAUSE 60000 WRITE", "+OK")
	case "by CLIENT KILL":
		r.client().want("CLIENT KILL TYPE master", ":1")
	}
	eventually(t, "the replica to hang up", func() bool { return r.links.open.Load() == 0 }, r.infoText)
	letRead()
	if loss == "while paused" {
		time.Sleep(2 * local.TickEvery) // time for the replica to give up
		r.client().want("CLIENT UNPAUSE", "+OK")
	}
	eventually(t, "the end of the link", func() bool { return !r.repl.Replica.CatchingUp() }, r.infoText)
	r.client().want("STRLEN long", ":1000000")
}

// A replica with old data checks a snapshot before it loads it. An election in that time would drop the
// snapshot and the writes that have followed it.
func TestReplicaIsCatchingUpOnceTheSnapshotHasArrived(t *testing.T) {
	t.Parallel()
	p, r := newNode(t, withOverflow), newNode(t, withOverflow)
	open, create := make(chan struct{}), r.repl.node.NewSpool
	defer close(open)
	r.repl.node.NewSpool = func() (local.Spool, error) {
		file, err := create()
		return slowFile{file, open}, err
	}
	fill(p.client(), 1000)
	r.client().want("SET old 1", "+OK")
	r.repl.Follow("127.0.0.1", p.port, false)
	eventually(t, "the replica to hold back from elections", r.repl.Replica.CatchingUp, r.infoText)
	r.client().want("EXISTS old", ":1")
}
