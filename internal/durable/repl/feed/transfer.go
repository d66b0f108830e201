package feed

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/durable/changelog"
	"github.com/skeindb/skein/internal/durable/repl/local"
)

// A transfer is one snapshot on its way to all replicas that waited for it. One goroutine
// walks the keyspace and puts pieces of the file into a queue per replica, which the
// replica's feed sends. A full queue makes the walk wait, but never a writer. The tick
// drops a replica that has taken no bytes for long, so that the walk can go on. This is
// what a replica receives:
//
//	+FULLRESYNC <id> <offset>\r\n         at the cut
//	$EOF:<mark>\r\n <RDB> <mark>          mark: 40 random bytes
//	... stream from offset on             once it has acknowledged the offset
//
// A replica without "capa eof", or any replica if repl-diskless-sync is no, gets
// $<size>\r\n <RDB> and the stream at once; its file is spooled first.
type transfer struct {
	r     *Replicas
	mark  string
	eof   []*peer // get the file while it is made
	sized []*peer // get the file when it is complete
	spool local.Spool
	size  atomic.Int64  // bytes put into the replicas' queues
	users atomic.Int32  // users of spool; the last one closes it
	done  chan struct{} // the file is complete, or err says why not
	err   error

	divisions string // rdb.Info.SlotDivisions at the cut
	slotTask  string // rdb.Info.SlotTask at the cut

	snap    *store.Snapshot
	c       *rdb.Collector
	in, out flow // of c and of size; guarded by Replicas.mu
	free    chan *piece
}

// piece is a part of the file, shared by several queues.
type piece struct {
	buf  []byte
	uses atomic.Int32 // queues and feeds that still need it
}

// take returns an empty piece to be put into n queues.
func (t *transfer) take(n int) *piece {
	var k *piece
	select {
	case k = <-t.free:
	default:
		k = &piece{buf: make([]byte, 0, chunkSize)}
	}
	k.uses.Store(int32(n))
	return k
}

// drop releases a queue's use of k.
func (t *transfer) drop(k *piece) {
	if k.uses.Add(-1) == 0 {
		k.buf = k.buf[:0]
		select {
		case t.free <- k:
		default:
		}
	}
}

const (
	chunkSize  = 64 << 10
	chunkQueue = 256 // chunks: at most 16 MB unsent per replica
	busyRetry  = 20 * time.Millisecond
)

var (
	errNoReplica = errors.New("repl: the last waiting replica is gone")
	errNoPlace   = errors.New("repl: this replica is not in sync with its primary")
)

// requestFull adds a replica to those that the next snapshot is for.
func (r *Replicas) requestFull(p *peer) {
	now := r.clock.Now()
	p.ackAt.Set(now)
	p.sentAt.Set(now)
	r.mu.Lock()
	p.state, p.asked, p.nudged = peerWaitStart, now, now
	ok := r.addLocked(p)
	behind := r.sending != nil && len(r.sending.eof) > 0
	if ok && !r.syncing {
		r.syncing = true
		r.wg.Go(r.makeSnapshots)
	}
	r.mu.Unlock()
	if !ok {
		p.close()
		return
	}
	if behind {
		r.slog.Info("Current BGSAVE has socket target. Waiting for next BGSAVE for SYNC")
	}
	poke(r.syncKick)
}

// makeSnapshots makes one snapshot after the other as long as replicas wait.
func (r *Replicas) makeSnapshots() {
	var told time.Time // when the replica asked whose delay was logged
	for {
		s := r.node.Settings()
		r.mu.Lock()
		var first time.Time
		waiting := 0
		for _, p := range r.peers {
			if p.state == peerWaitStart {
				asked := p.asked
				if p.observer || r.node.Role.State().Stopping { // no other replica is about to ask with it, or there is no time for that
					asked = asked.Add(-s.DisklessDelay)
				}
				if waiting++; waiting == 1 || asked.Before(first) {
					first = asked
				}
			}
		}
		if waiting == 0 || r.ctx.Err() != nil {
			r.syncing = false
			r.mu.Unlock()
			return
		}
		r.mu.Unlock()
		moreMayCome := s.DisklessMax == 0 || waiting < s.DisklessMax
		if left := r.clock.Until(first.Add(s.DisklessDelay)); left > 0 && s.Diskless && moreMayCome {
			if !first.Equal(told) {
				told = first
				r.slog.Info("Delay next BGSAVE for diskless SYNC")
			}
			r.pause(min(left, time.Second)) // the setting may change
			continue
		}
		if errors.Is(r.makeSnapshot(&s), store.ErrSnapshotRunning) {
			r.pause(busyRetry)
		}
	}
}

// pause waits until the time is over, a replica arrives, or the node stops.
func (r *Replicas) pause(d time.Duration) {
	t := r.clock.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-r.syncKick:
	case <-r.ctx.Done():
	}
}

// compressionWanted reports whether a replica waits that has not sent REPLCONF rdb-no-compress.
func (r *Replicas) compressionWanted() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.peers, func(p *peer) bool { return p.state == peerWaitStart && !p.noCompress })
}

// makeSnapshot makes a snapshot and sends it. It returns ErrSnapshotRunning if that is
// not possible now.
func (r *Replicas) makeSnapshot(s *local.Settings) error {
	aborted, abort := context.WithCancelCause(context.Background())
	defer abort(nil)
	release, err := r.e.Store.TakeTurn(r.ctx, store.ForTransfer, abort)
	if err != nil {
		return err
	}
	defer release()
	t := &transfer{r: r, done: make(chan struct{}), free: make(chan *piece, chunkQueue)}
	var mark [20]byte
	rand.Read(mark[:])
	t.mark = hex.EncodeToString(mark[:])

	var snap *store.Snapshot
	var c *rdb.Collector
	var at *rdb.ReplInfo
	var states string
	r.log.Cut(func() {
		if at, err = r.beginStream(r.onlyBackupsWait()); err != nil {
			return
		}
		imports := r.data.SlotImports.Save()
		d, all := r.dialect(imports)
		s.Compress = s.Compress && r.compressionWanted()
		records := rdb.RecordOptions{Compress: s.Compress, Valkey: d.valkey, Backlens: d.backlens}
		snap, c, err = r.data.Begin(records, func() bool { return r.ctx.Err() != nil || t.abandoned() })
		if err != nil {
			return
		}
		if d.valkey {
			c.Imports(imports)
		}
		r.cuts.Add(1) // before the states are read: see Confirm
		states = r.data.SlotStates.Save()
		t.divisions, t.slotTask = r.data.SlotDivisions.Save(), r.data.SlotTask.Save()
		r.mu.Lock()
		defer r.mu.Unlock()
		for _, p := range r.peers {
			if p.state != peerWaitStart {
				continue
			}
			if own := p.dialectLocked(); own.backlens != d.backlens || (!all && own.valkey != d.valkey) {
				p.asked = p.asked.Add(-s.DisklessDelay) // the next snapshot is for it, without delay
				continue
			}
			r.noteNewerWritesLocked()
			p.sentNewer = false // the snapshot has what is left of them
			p.state, p.cutAt = peerWaitEnd, r.clock.Now()
			p.sentAt.Set(p.cutAt)
			rd := r.log.Attach(at.Offset)
			if p.isSide {
				p.cutLocked(rd)
			} else {
				p.reader, p.start = rd, rd.Start()
			}
			if p.eof && (p.isSide || s.Diskless || r.node.NewSpool == nil) {
				p.chunks = make(chan *piece, chunkQueue)
				t.eof = append(t.eof, p)
			} else {
				t.sized = append(t.sized, p)
			}
		}
	})
	if errors.Is(err, store.ErrSnapshotRunning) {
		return err
	}
	if err == nil {
		r.mu.Lock()
		t.snap, t.c, r.sending = snap, c, t
		r.data.Sending.Store(true)
		r.mu.Unlock()
		defer func() {
			r.mu.Lock()
			r.sending = nil
			r.data.Sending.Store(false)
			r.mu.Unlock()
		}()
	}
	if err != nil {
		r.refuseWaiting(err)
		return err
	}
	// From here on the log keeps what these replicas will need.
	if len(t.sized) > 0 {
		if t.spool, err = r.node.NewSpool(); err != nil {
			r.slog.Warn("Can't make a file for the snapshot of a full sync", "err", err)
			for _, p := range t.sized {
				p.fail(fmt.Errorf("no file can be made for the snapshot: %w", err))
				p.close()
			}
			t.spool, t.sized = nil, nil
		}
	}
	t.users.Store(1)
	defer t.release()
	r.e.Stats.Snapshots.Add(1)
	target := "replicas sockets"
	if len(t.sized) > 0 {
		target = "disk"
	} else if slices.ContainsFunc(t.eof, func(p *peer) bool { return p.isSide }) {
		target += " (rdb-channel)"
	}
	r.slog.Info("Starting BGSAVE for SYNC with target: " + target)
	r.slog.Info("Background RDB transfer started")
	for _, p := range slices.Concat(t.eof, t.sized) {
		if p.isSide {
			r.wg.Go(func() { t.serveSide(p, at) })
			continue
		}
		rd := p.takeReader()
		if rd == nil {
			continue // disconnected already
		}
		t.users.Add(1)
		r.wg.Go(func() {
			defer t.release()
			defer p.close()
			defer r.log.Detach(rd)
			t.serve(p, rd, at)
		})
	}
	unhook := context.AfterFunc(aborted, func() {
		t.fail(context.Cause(aborted))
		t.disconnect()
	})
	err = t.write(snap, c, at, states, s)
	if !unhook() {
		err = context.Cause(aborted)
	}
	if err != nil {
		t.fail(err)
	}
	t.err = err
	close(t.done)
	for _, p := range t.eof {
		close(p.chunks)
	}
	if err != nil {
		if errors.Is(err, errNoReplica) {
			r.slog.Warn("Diskless rdb transfer, last replica dropped, cancelling the snapshot.")
		}
		r.slog.Warn(r.e.Env.Say("Background transfer error", "Background RDB transfer error"), "err", err)
		return nil
	}
	up := 0
	for _, p := range t.eof {
		if !p.ended() {
			up++
		}
	}
	r.slog.Info(fmt.Sprintf("Diskless rdb transfer, done writing the snapshot, %d replicas still up.", up))
	r.slog.Info("Background RDB transfer terminated with success", "keys", c.Keys(), "bytes", t.size.Load(), "replicas", len(t.eof)+len(t.sized))
	return nil
}

// beginStream makes sure that changes are logged from here on, and returns the place at which
// a new replica's stream begins. Call it only within a cut. It fails on a replica that has lost
// its link, or its place in the primary's history, since the request was accepted. A backup needs no link.
func (r *Replicas) beginStream(forBackup bool) (*rdb.ReplInfo, error) {
	if st := r.node.Role.State(); st.Phase.InFullSync() || (st.LinkDown() && !forBackup) {
		return nil, errNoPlace
	}
	if r.e.Store.Incomplete() {
		return nil, store.ErrIncomplete
	}
	r.log.StartBacklog(r.node.Settings().BacklogSize)
	r.log.UpdateEngine()
	at := r.log.ReplInfo()
	if at == nil {
		return nil, errNoPlace
	}
	r.log.Reselect()
	return at, nil
}

// onlyBackupsWait reports whether the next snapshot is for backups alone. See maySync.
func (r *Replicas) onlyBackupsWait() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !slices.ContainsFunc(r.peers, func(p *peer) bool { return p.state == peerWaitStart && !(p.observer && p.rdbOnly) })
}

// fail records an error of the snapshot for its replicas. Those that have left are the cause, and get none.
func (t *transfer) fail(err error) {
	for _, p := range slices.Concat(t.eof, t.sized) {
		if !p.ended() {
			p.fail(fmt.Errorf("the snapshot has failed: %w", err))
		}
	}
}

// disconnect closes the replicas that the snapshot is for, which ends a walk that waits for them.
func (t *transfer) disconnect() {
	for _, p := range slices.Concat(t.eof, t.sized) {
		p.close()
	}
}

// heldLocked returns how many bytes of the present snapshot are encoded and not in a
// queue yet. The caller holds r.mu.
func (r *Replicas) heldLocked() int64 {
	if r.sending == nil {
		return 0
	}
	return max(r.sending.c.Bytes()-r.sending.size.Load(), 0)
}

// SnapshotHeld returns how many bytes of the present snapshot wait to be sent.
func (r *Replicas) SnapshotHeld() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	queued := 0
	for _, p := range r.peers {
		queued = max(queued, len(p.chunks))
	}
	return r.heldLocked() + int64(queued)*chunkSize
}

// takeReader returns a peer's place in the stream, or nil if the peer is gone.
func (p *peer) takeReader() *changelog.Reader {
	p.r.mu.Lock()
	defer p.r.mu.Unlock()
	p.fed = p.reader != nil
	return p.reader
}

// release ends one use of the spool.
func (t *transfer) release() {
	if t.users.Add(-1) == 0 && t.spool != nil {
		t.spool.Close()
	}
}

// noSnapshot is the reply to a replica for which no snapshot can be made.
const noSnapshot = "-ERR BGSAVE failed, replication can't continue\r\n"

// refuseWaiting tells the waiting replicas that no snapshot can be made, and disconnects
// them.
func (r *Replicas) refuseWaiting(cause error) {
	for _, p := range r.allPeers() {
		r.mu.Lock()
		waits := p.state == peerWaitStart
		r.mu.Unlock()
		if waits {
			p.fail(fmt.Errorf("no snapshot can be made: %w", cause))
			p.conn.Write([]byte(noSnapshot))
			p.close()
		}
	}
}

// abandoned reports whether all replicas that the snapshot is for are gone.
func (t *transfer) abandoned() bool {
	for _, list := range [][]*peer{t.eof, t.sized} {
		for _, p := range list {
			if !p.ended() {
				return false
			}
		}
	}
	return true
}

// write makes the file.
func (t *transfer) write(snap *store.Snapshot, c *rdb.Collector, at *rdb.ReplInfo, states string, s *local.Settings) error {
	w := rdb.NewWriter(t, rdb.WriterOptions{Version: c.Version(), Compress: s.Compress, Checksum: s.Checksum})
	info := rdb.Info{ServerVersion: t.r.e.Env.RedisVersion(), CreatedSec: t.r.clock.Now().Unix(), SlotStates: states, SlotTask: t.slotTask, Repl: at,
		SlotDivisions: t.divisions, Origin: t.r.log.Origin(), Ancestors: t.r.log.Ancestors().String(), UsedMemory: t.r.e.Store.DataBytes(),
		Source: t.r.data.Source()}
	if err := c.Write(snap, w, &info); err != nil {
		return err
	}
	return w.Close()
}

// Write hands a piece of the file to the replicas. It waits for the slowest.
func (t *transfer) Write(b []byte) (n int, err error) {
	n = len(b)
	if t.spool != nil {
		if _, err := t.spool.Write(b); err != nil {
			return 0, err
		}
	}
	for len(b) > 0 {
		chunk := t.take(len(t.eof))
		chunk.buf = append(chunk.buf, b[:min(len(b), chunkSize)]...)
		size := int64(len(chunk.buf))
		b = b[size:]
		alive := t.spool != nil && !t.abandoned()
		for _, p := range t.eof {
			if p.ended() {
				t.drop(chunk)
				continue
			}
			select {
			case p.chunks <- chunk:
				alive = true
			case <-p.gone:
				t.drop(chunk)
			}
		}
		t.size.Add(size)
		if !alive {
			return 0, errNoReplica
		}
		if t.r.ctx.Err() != nil {
			return 0, errClosed
		}
	}
	return n, nil
}

// serve is the feed of one replica: it sends the snapshot, then the stream.
func (t *transfer) serve(p *peer, rd *changelog.Reader, at *rdb.ReplInfo) {
	if p.psync && p.write(fullResync(at)) != nil {
		return
	}
	var ok bool
	if p.chunks != nil {
		ok = t.sendChunks(p) && p.writeLast([]byte(t.mark)) == nil
	} else {
		ok = t.sendSized(p)
	}
	if !ok {
		return
	}
	if p.rdbOnly {
		t.r.slog.Info("RDB transfer completed, rdb only replica will be closed", "replica", p.name())
		return
	}
	if p.chunks != nil {
		// The mark must be the last thing that the replica reads for now.
		select {
		case <-p.acked:
		case <-p.gone:
			return
		}
	}
	t.r.slog.Info("Synchronization with replica " + p.name() + " succeeded")
	p.feed(rd)
}

func fullResync(at *rdb.ReplInfo) []byte {
	return fmt.Appendf(nil, "+FULLRESYNC %s %d\r\n", at.ID, at.Offset)
}

// writeLast sends the last bytes of a snapshot. The state changes first, since the acknowledgement may
// arrive before the write returns.
func (p *peer) writeLast(b []byte) error {
	if !p.rdbOnly {
		now := p.r.clock.Now()
		p.ackAt.Set(now)
		p.r.mu.Lock()
		p.state, p.onlineAt = peerLoading, now
		if !p.psync { // SYNC knows no offsets, so none is ever acknowledged
			p.state = peerOnline
		}
		p.r.mu.Unlock()
		p.cameOnline()
	}
	return p.write(b)
}

// write sends b and records the time.
func (p *peer) write(b []byte) error {
	p.r.Stats.BytesOut.Add(int64(len(b)))
	err := p.conn.Write(b)
	p.sentAt.Set(p.r.clock.Now())
	return err
}

// sendChunks sends the file while it is made, up to the mark at its end.
func (t *transfer) sendChunks(p *peer) bool {
	select { // an ACK from before the mark does not count
	case <-p.acked:
	default:
	}
	if p.write([]byte("$EOF:"+t.mark+"\r\n")) != nil {
		return false
	}
	for chunk := range p.chunks {
		err := p.write(chunk.buf)
		t.drop(chunk)
		if err != nil {
			return false
		}
	}
	<-t.done
	return t.err == nil
}

func (t *transfer) sendSized(p *peer) bool {
	select {
	case <-t.done:
	case <-p.gone:
		return false
	}
	if t.err != nil {
		return false
	}
	p.sentAt.Set(t.r.clock.Now())
	size := t.size.Load()
	p.r.mu.Lock()
	p.state, p.bulk = peerSendBulk, size
	p.r.mu.Unlock()
	if p.write([]byte("$"+strconv.FormatInt(size, 10)+"\r\n")) != nil {
		return false
	}
	buf := make([]byte, chunkSize)
	for off := int64(0); off < size; {
		n, err := t.spool.ReadAt(buf[:min(int64(len(buf)), size-off)], off)
		if n == 0 && err != nil && err != io.EOF {
			t.r.slog.Warn("Read error sending the snapshot to a replica", "err", err)
			p.fail(fmt.Errorf("the file of the snapshot cannot be read: %w", err))
			return false
		}
		write := p.write
		if off+int64(n) == size {
			write = p.writeLast
		}
		if n == 0 || write(buf[:n]) != nil {
			return false
		}
		off += int64(n)
		p.bulkSent.Store(off)
	}
	return true
}
