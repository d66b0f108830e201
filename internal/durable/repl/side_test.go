package repl

import (
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// eachWay runs a test in Redis's way and in Valkey's, with the state that INFO shows meanwhile.
func eachWay(t *testing.T, test func(t *testing.T, on func(*Settings), state string)) {
	t.Parallel()
	t.Run("redis", func(t *testing.T) { test(t, func(s *Settings) { s.RDBChannel = true }, "send_bulk_and_stream") })
	t.Run("valkey", func(t *testing.T) { test(t, func(s *Settings) { s.DualChannel = true }, "bg_transfer") })
}

// holdKeys sets a delay under which a save or load stands still until release.
func holdKeys(delay *func() time.Duration) (release func()) {
	var d atomic.Int64
	d.Store(int64(time.Hour))
	*delay = func() time.Duration { return time.Duration(d.Load()) }
	return func() { d.Store(0) }
}

func (n *node) awaitInfo(text string) {
	n.t.Helper()
	eventually(n.t, text, func() bool { return strings.Contains(n.infoText(), text) }, n.infoText)
}

func (n *node) awaitLine(text string) {
	n.t.Helper()
	eventually(n.t, text, func() bool { return strings.Contains(n.logs.String(), text) }, n.logs.String)
}

// While its snapshot is on the way, a replica keeps more of the stream than the primary would,
// and does not count for WAIT.
func TestReplicaKeepsTheStream(t *testing.T) {
	eachWay(t, func(t *testing.T, on func(*Settings), state string) {
		p, r, last := newNode(t, on), newNode(t, on), newNode(t, on)
		p.change(func(s *Settings) { s.BacklogSize, s.OutputHard, s.WriteFloor = 16<<10, 1<<20, 0 })
		release := holdKeys(&p.repl.node.Data.SaveDelay)
		c := p.client()
		fill(c, 1000)
		r.repl.Follow("127.0.0.1", p.port, false)
		p.awaitInfo("state=" + state)
		c.want("WAIT 1 10", ":0")
		const piece = 100 << 10
		c.do("SELECT 3")
		for i := range int64(30) {
			c.do("APPEND long " + strings.Repeat("x", piece))
			eventually(t, "the stream at the replica", func() bool { return r.repl.Replica.Ahead().InMemory > i*piece }, r.infoText)
		}
		release()
		waitForSync(t, p, r)
		c.want("WAIT 1 0", ":1")
		if full, kept := p.repl.Feed.Stats.Full.Load(), r.repl.Replica.Ahead().InMemory; full != 1 || kept != 0 {
			t.Errorf("%d full syncs, %d bytes still kept", full, kept)
		}
		p.awaitInfo("connected_slaves:1")

		last.repl.Follow("127.0.0.1", r.port, false)
		last.awaitLine("over a second connection")
		c.do("APPEND long without-a-SELECT")
		waitForSync(t, p, r, last)
	})
}

// What a replica has no room for waits at the primary. One with a single connection shares the snapshot.
func TestSyncBufferLimit(t *testing.T) {
	eachWay(t, func(t *testing.T, on func(*Settings), _ string) {
		p, r, plain := newNode(t, on), newNode(t, on), newNode(t, nil)
		p.change(func(s *Settings) { s.DisklessDelay, s.DisklessMax = time.Hour, 2 })
		r.change(func(s *Settings) { s.SyncBuffer = 2 * aheadBlock })
		release := holdKeys(&p.repl.node.Data.SaveDelay)
		fill(p.client(), 1000)
		var done atomic.Bool
		wait := writeLoad(t, p.port, func() bool { return !done.Load() })
		r.repl.Follow("127.0.0.1", p.port, false)
		plain.repl.Follow("127.0.0.1", p.port, false)
		r.awaitLine("Replication buffer limit")
		release()
		r.awaitInfo("master_link_status:up")
		done.Store(true)
		wait()
		waitForSync(t, p, r, plain)
		if peak := r.info("replica_full_sync_buffer_peak"); peak != "32768" || p.e.Stats.Snapshots.Load() != 1 {
			t.Errorf("at most %s bytes kept, %d snapshots", peak, p.e.Stats.Snapshots.Load())
		}
	})
}

// The loss of either connection ends both, and the replica asks again.
func TestOneOfTwoIsCut(t *testing.T) {
	eachWay(t, func(t *testing.T, on func(*Settings), state string) {
		for which := range 2 {
			p, r := newNode(t, on), newNode(t, on)
			release := holdKeys(&p.repl.node.Data.SaveDelay)
			fill(p.client(), 1000)
			r.repl.Follow("127.0.0.1", p.port, false)
			p.awaitInfo("state=" + state)
			p.client().do("INCR meanwhile")
			p.accepted(1 + which).Close() // the first is that of fill
			p.awaitLine("Background transfer error")
			release()
			waitForSync(t, p, r)
			p.awaitInfo("connected_slaves:1")
			if n := p.repl.Feed.Stats.Full.Load(); n != 2 {
				t.Errorf("%d full syncs", n)
			}
		}
	})
}

// A snapshot that has arrived whole is not sent again for a stream that was cut.
func TestStreamIsCutDuringTheLoad(t *testing.T) {
	eachWay(t, func(t *testing.T, on func(*Settings), _ string) {
		p, r := newNode(t, on), newNode(t, on)
		release := holdKeys(&r.repl.node.Data.LoadDelay)
		fill(p.client(), 1000)
		r.repl.Follow("127.0.0.1", p.port, false)
		r.awaitLine("Loading DB in memory")
		p.client().do("INCR meanwhile")
		r.links.cut(false)
		r.awaitLine("Aborting rdb channel sync")
		release()
		waitForSync(t, p, r)
		if n := p.repl.Feed.Stats.Full.Load(); n != 1 {
			t.Errorf("%d full syncs", n)
		}
	})
}

// Nothing is kept for ever for a replica that makes only one of its connections.
func TestHalfOfTwoConnections(t *testing.T) {
	t.Parallel()
	p := newNode(t, func(s *Settings) { s.RDBChannel = true })
	p.repl.Feed.SetPlaceGrace(time.Millisecond)
	side := p.client()
	side.want("REPLCONF main-ch-client-id 999", "-ERR Unrecognized RDB client id: 999")
	side.want("REPLCONF rdb-channel 1", "+OK")
	side.want("SYNC", "-ERR An RDB channel requires EOF capability, and takes no filter")
	id := side.do("CLIENT ID")[1:]
	side.want("REPLCONF capa eof", "+OK")
	io.WriteString(side.c, "SYNC\r\n")
	p.awaitLine("failed to establish PSYNC within the grace period")

	main := p.client()
	main.want("REPLCONF set-rdb-client-id "+id, "-ERR Unrecognized RDB client id: "+id)
	main.want("REPLCONF capa eof capa rdb-channel-repl", "+OK")
	main.want("PSYNC ? -1", "+RDBCHANNELSYNC "+main.do("CLIENT ID")[1:])
	p.change(func(s *Settings) { s.Timeout = time.Millisecond })
	p.awaitInfo("connected_slaves:0")
}

// REPLICAOF NO ONE and back brings all data again, although nothing has changed.
func TestNoOneAndBack(t *testing.T) {
	t.Parallel()
	p, r := newNode(t, nil), newNode(t, nil)
	fill(p.client(), 10)
	for range 2 {
		r.client().want("REPLICAOF NO ONE", "+OK")
		r.repl.Follow("127.0.0.1", p.port, false)
		waitForSync(t, p, r)
	}
	if n, off := p.repl.Feed.Stats.Full.Load(), p.info("repl_backlog_first_byte_offset"); n != 2 || off != "1" {
		t.Errorf("%d full syncs, the stream begins at %s", n, off)
	}
}
