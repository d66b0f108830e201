package repl

import (
	"bytes"
	"errors"
	"io"
	"math"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func withOverflow(s *Settings) {
	s.OverflowFrom, s.SyncDiskLimit, s.SyncBuffer = 1, 1<<30, 2*aheadBlock
}

// A sync succeeds although more is written meanwhile than both nodes may keep in memory.
func TestReplicaKeepsTheStreamOnDisk(t *testing.T) {
	t.Parallel()
	p, r := newNode(t, withOverflow), newNode(t, withOverflow)
	p.change(func(s *Settings) { s.BacklogSize, s.OutputHard, s.WriteFloor = 16<<10, 1<<20, 0 })
	release := holdKeys(&p.repl.data.SaveDelay)
	defer release()
	c := p.client()
	fill(c, 1000)
	r.repl.Follow("127.0.0.1", p.port, FollowOptions{})
	r.awaitLine("over a second connection")
	p.awaitInfo("state=wait_bgsave")
	const piece = 100 << 10
	for i := range int64(30) {
		c.do("APPEND long " + strings.Repeat(string(rune('a'+i%26)), piece))
		eventually(t, "the stream on the replica's disk", func() bool { return r.repl.ahead.onDisk.Load() > i*piece }, r.infoText)
	}
	c.want("WAIT 1 10", ":0")
	release()
	waitForSync(t, p, r)
	if full, kept, peak := p.repl.Stats.Full.Load(), r.repl.ahead.onDisk.Load(), r.repl.ahead.peak.Load(); full != 1 || kept != 0 || peak > 2*aheadBlock {
		t.Errorf("%d full syncs, %d bytes still on disk, %d in memory at most", full, kept, peak)
	}
}

func TestSyncAfterAFailedOneUsesNoDisk(t *testing.T) {
	t.Parallel()
	p, r := newNode(t, withOverflow), newNode(t, withOverflow)
	release := holdKeys(&p.repl.data.SaveDelay)
	defer release()
	fill(p.client(), 1000)
	r.repl.Follow("127.0.0.1", p.port, FollowOptions{})
	r.awaitLine("over a second connection")
	p.repl.dropPeers()
	p.awaitLine("Background transfer error")
	release()
	waitForSync(t, p, r)
	if n := strings.Count(r.logs.String(), "over a second connection"); n != 1 {
		t.Errorf("%d syncs over two connections", n)
	}
}

// slowFile is a spool whose reads wait until open is closed.
type slowFile struct {
	Spool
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
	open, create := make(chan struct{}), r.repl.o.NewSpool
	letRead := sync.OnceFunc(func() { close(open) })
	defer letRead()
	var files atomic.Int32
	r.repl.o.NewSpool = func() (Spool, error) {
		file, err := create()
		if files.Add(1) > 1 { // the first is for the snapshot
			file = slowFile{file, open}
		}
		return file, err
	}
	release := holdKeys(&p.repl.data.SaveDelay)
	defer release()
	c := p.client()
	fill(c, 1000)
	r.repl.Follow("127.0.0.1", p.port, FollowOptions{})
	eventually(t, "the snapshot's file", func() bool { return files.Load() == 1 }, r.infoText)
	for range 10 {
		c.do("APPEND long " + strings.Repeat("x", 100_000))
	}
	c.do("SET padding " + strings.Repeat("x", 200_000))
	eventually(t, "the stream on the replica's disk", func() bool { return r.repl.ahead.onDisk.Load() > 1_100_000 }, r.infoText)
	letLoad := holdKeys(&r.repl.data.LoadDelay)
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
	r.repl.safe.live.Load().hangUp()
	letRead()
	if loss == "while paused" {
		time.Sleep(2 * tickEvery) // time for the replica to give up
		r.client().want("CLIENT UNPAUSE", "+OK")
	}
	eventually(t, "the end of the link", func() bool { return !r.repl.CatchingUp() }, r.infoText)
	r.client().want("STRLEN long", ":1000000")
}

// testDisk makes files in memory. Once room is used up, a write succeeds only in part.
type testDisk struct{ room, open int }

type testFile struct {
	disk *testDisk
	data []byte
}

func (d *testDisk) queue(limit, free int64) overflow {
	return overflow{limit: limit, free: func() int64 { return free }, failed: func(error) {}, create: func() (Spool, error) {
		d.open++
		return &testFile{disk: d}, nil
	}}
}

func (f *testFile) Write(b []byte) (int, error) {
	n := min(len(b), f.disk.room)
	if f.data, f.disk.room = append(f.data, b[:n]...), f.disk.room-n; n < len(b) {
		return n, errors.New("the disk is full")
	}
	return n, nil
}

func (f *testFile) ReadAt(b []byte, at int64) (int, error) {
	return bytes.NewReader(f.data).ReadAt(b, at)
}

func (f *testFile) Close() error {
	f.disk.open--
	return nil
}

// fillUntilItWaits starts a readAhead, and returns when that is full or has the whole source.
func fillUntilItWaits(src io.Reader, disk overflow) *readAhead {
	waits := make(chan struct{}, 2)
	a := newReadAhead(src, 2*aheadBlock, new(aheadBytes), func() { waits <- struct{}{} })
	a.disk = disk
	go func() {
		a.fill()
		waits <- struct{}{}
	}()
	<-waits
	return a
}

func TestOverflowKeepsOrderWhateverTheDiskDoes(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	all := make([]byte, 1<<20)
	rand.NewChaCha8([32]byte{}).Read(all)
	for range 100 {
		want, disk := all[:rnd.IntN(len(all))], testDisk{room: rnd.IntN(len(all))}
		limit, free := rnd.Int64N(1<<20), rnd.Int64N(3)<<30
		a := fillUntilItWaits(bytes.NewReader(want), disk.queue(limit, free))
		kept := a.held.onDisk.Load()
		got, err := io.ReadAll(a)
		if a.drop(); err != nil || !bytes.Equal(got, want) || kept > min(limit, free) || disk.open != 0 {
			t.Fatalf("limit %d, %d free: %d of %d bytes, %v; %d on disk, %d files left", limit, free, len(got), len(want), err, kept, disk.open)
		}
	}
}

// The queue empties although the primary always has more to send.
func TestOverflowEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 1 << 20
		disk := testDisk{room: math.MaxInt}
		a := fillUntilItWaits(rand.NewChaCha8([32]byte{}), disk.queue(limit, 1<<40))
		for buf, read := make([]byte, aheadBlock), 0; read < 20*limit; {
			n, err := a.Read(buf)
			if read += n; err != nil {
				t.Fatal(err)
			}
			synctest.Wait() // until fill has taken all that it may
		}
		if a.drop(); math.MaxInt-disk.room > 10*limit {
			t.Errorf("%d bytes went through a queue of %d", math.MaxInt-disk.room, limit)
		}
	})
}

// A replica with old data checks a snapshot before it loads it. An election in that time would drop the
// snapshot and the writes that have followed it.
func TestReplicaIsCatchingUpOnceTheSnapshotHasArrived(t *testing.T) {
	t.Parallel()
	p, r := newNode(t, withOverflow), newNode(t, withOverflow)
	open, create := make(chan struct{}), r.repl.o.NewSpool
	defer close(open)
	r.repl.o.NewSpool = func() (Spool, error) {
		file, err := create()
		return slowFile{file, open}, err
	}
	fill(p.client(), 1000)
	r.client().want("SET old 1", "+OK")
	r.repl.Follow("127.0.0.1", p.port, FollowOptions{})
	eventually(t, "the replica to hold back from elections", r.repl.CatchingUp, r.infoText)
	r.client().want("EXISTS old", ":1")
}
