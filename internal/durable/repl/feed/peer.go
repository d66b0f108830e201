package feed

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/clock"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/upkeep"
	"github.com/skeindb/skein/internal/durable/changelog"
	"github.com/skeindb/skein/internal/durable/repl/local"
)

// peerState is a replica's progress.
type peerState uint8

const (
	peerNone      peerState = iota // has sent REPLCONF, not yet PSYNC
	peerWaitSide                   // waits for its second connection, and for the cut of that
	peerWaitStart                  // waits for a snapshot to begin
	peerWaitEnd                    // the snapshot that it will get is being made
	peerSendBulk                   // a finished snapshot is sent to it
	peerBeside                     // gets the stream, and its snapshot on the side
	peerLoading                    // has been sent its snapshot, and has not acknowledged it
	peerOnline                     // has acknowledged the start of its stream
)

// peer is a replica of ours, from its first REPLCONF on. Once there is something to send,
// one goroutine, its feed, owns the output.
type peer struct {
	r      *Replicas
	client *clients.Client
	conn   clients.Conn

	gone    chan struct{} // closed when the link must end
	endOnce sync.Once
	acked   chan struct{} // bound 1: an ACK has come, for a feed that waits for one

	ackOff  atomic.Int64 // the offset that the replica has acknowledged; see hasLocked
	fackOff atomic.Int64 // ... and has on disk; -1: unknown
	ackAt   clock.Stamp  // when that, or any sign of life, last arrived
	sentAt  clock.Stamp  // of the last write that succeeded

	// These fields are guarded by r.mu.
	port          int    // that the replica listens on
	ip            string // announced; "" for the connection's
	eof           bool   // accepts a snapshot of unknown length
	psync2        bool
	rdbOnly       bool
	noCompress    bool // it prefers a snapshot without LZF
	unsharded     bool // it knows unsharded databases
	readsRDB17    bool // it has sent replclient.ReadsRDB17
	sentNewer     bool // its stream has one of command.Env.NewerWrites
	observer      bool // a tool that reads the data and can never serve it, such as skein backup
	declines      bool // it has said that it is not to be promoted: replica-priority 0
	filter        bool // wants only parts of the data set
	wantFunctions bool // ... the function libraries
	psync         bool // it sent PSYNC, not SYNC
	nodeID        string
	life          uint64 // of its data, with safe writes
	version       int    // 0xMMmmpp as it sent, in Valkey's numbering; 0: none sent
	product       product
	state         peerState
	asked         time.Time         // when it asked for a full sync
	reader        *changelog.Reader // its place in the stream; nil before it has one
	start         changelog.Mark    // where reader began
	fed           bool              // the feed owns reader
	soft          time.Time         // since when it has lagged beyond the soft limit
	nudged        time.Time         // the last newline
	chunks        chan *piece
	cutAt         time.Time // of its snapshot
	onlineAt      time.Time
	bulk          int64 // size of its snapshot, once that is known
	drain         flow  // how fast it takes the stream
	progress      upkeep.Follower
	failure       *local.Failure // why this node ends the link

	// A full sync over two connections (side.go), under r.mu too.
	offers    sideWay // what it can
	way       sideWay // what it does; 0: it has one connection
	hasCopy   bool    // it has sent replclient.HasCopy
	overflows bool    // it can keep the stream on its disk, in Redis's way
	isSide    bool
	delivered bool  // a side has sent the whole snapshot
	other     *peer // the side of a main connection, and the other way round
	sideID    int64 // the session that it has named as its side

	bulkSent atomic.Int64
}

// Heard implements clients.ReplicaPeer: the replica has sent something. While it
// loads, an empty line is its sign of life.
func (p *peer) Heard() { p.ackAt.Set(p.r.clock.Now()) }

// peerOf returns the peer of a connection. It makes one if there is none.
func (r *Replicas) peerOf(client *clients.Client) *peer {
	if p, ok := client.Link.Replica.(*peer); ok {
		return p
	}
	p := &peer{r: r, client: client, conn: client.Conn(), gone: make(chan struct{}), acked: make(chan struct{}, 1)}
	p.fackOff.Store(-1)
	client.Link.Replica = p
	return p
}

// Closed implements clients.ReplicaPeer: the connection is gone.
func (p *peer) Closed() { p.close() }

// close ends the link. Any goroutine may call it.
func (p *peer) close() {
	var orphan *peer
	p.endOnce.Do(func() {
		close(p.gone)
		p.conn.Close()
		orphan = p.r.remove(p)
	})
	if orphan != nil {
		orphan.close()
	}
}

// ended reports whether close was called.
func (p *peer) ended() bool {
	select {
	case <-p.gone:
		return true
	default:
		return false
	}
}

// remove forgets p, and returns the connection that has to end with it, if any.
func (r *Replicas) remove(p *peer) (orphan *peer) {
	r.mu.Lock()
	orphan = p.orphanLocked()
	side := p.isSide
	if p.reader != nil && p.fed {
		r.log.Abandon(p.reader)
	} else if p.reader != nil {
		r.log.Detach(p.reader)
	}
	p.reader = nil
	i := slices.Index(r.peers, p)
	if i >= 0 {
		p.noteOutcomeLocked()
		r.peers = slices.Delete(r.peers, i, i+1)
		r.npeers.Add(-1)
		if len(r.peers) == 0 {
			r.noPeers = r.clock.Now()
		}
	}
	r.mu.Unlock()
	if i >= 0 && !side {
		p.lost()
		r.slog.Info("Connection with replica " + p.name() + " lost.")
	}
	return orphan
}

// Count returns the number of attached replicas. It takes no lock.
func (r *Replicas) Count() int { return int(r.npeers.Load()) }

func (r *Replicas) allPeers() []*peer {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.peers)
}

// DropAll disconnects every replica.
func (r *Replicas) DropAll() {
	for _, p := range r.allPeers() {
		p.close()
	}
}

// addrLocked returns the ip and the port that clients should use for a replica. The
// caller holds r.mu.
func (p *peer) addrLocked() (ip string, port int) {
	if ip = p.ip; ip == "" {
		ip = p.conn.RemoteAddr()
		if host, _, err := net.SplitHostPort(ip); err == nil {
			ip = host
		}
	}
	return ip, p.port
}

// name returns the replica's name for log lines.
func (p *peer) name() string {
	p.r.mu.Lock()
	defer p.r.mu.Unlock()
	return p.nameLocked()
}

func (p *peer) nameLocked() string {
	ip, port := p.addrLocked()
	if port == 0 {
		return p.conn.RemoteAddr()
	}
	return ip + ":" + strconv.Itoa(port)
}

// become turns the session that runs c into a replica's, and sets up the socket as the settings say.
func (p *peer) become(c *command.Ctx) {
	engine.SessionOf(c).BecomeReplica()
	if conn, ok := p.conn.(interface{ SetNoDelay(on bool) }); ok {
		conn.SetNoDelay(!p.r.node.Settings().TCPDelay)
	}
}

// serveContinue begins to feed a replica whose stream continues.
func (p *peer) serveContinue(c *command.Ctx, rd *changelog.Reader, h *changelog.History) {
	r := p.r
	p.become(c)
	now := p.r.clock.Now()
	r.mu.Lock()
	p.psync, p.reader, p.start, p.fed = true, rd, rd.Start(), true
	hello := "+CONTINUE\r\n"
	if p.psync2 {
		hello = "+CONTINUE " + h.ID + "\r\n"
	}
	p.ackAt.Set(now)
	switch joined := p.joinSideLocked(); {
	case joined:
		p.state = peerBeside
	case p.sideID != 0: // it asks for what follows a snapshot that it may not have loaded
		p.state = peerLoading
	default: // PSYNC itself says what it has
		p.state = peerOnline
		p.noteOutcomeLocked()
		pos, _ := r.log.ReaderLag(rd)
		p.ackOff.Store(pos)
		p.progress.Report(&r.lag.stream, pos, false, now)
	}
	ok := r.addLocked(p)
	if ok {
		r.wg.Go(func() {
			defer p.close()
			p.cameOnline()
			if p.conn.Write([]byte(hello)) == nil {
				p.feed(rd)
			}
		})
	}
	r.mu.Unlock()
	if !ok {
		r.log.Detach(rd)
		p.close()
	}
}

// cameOnline lets a replica count at once, for safe writes and for min-replicas-to-write.
func (p *peer) cameOnline() {
	p.counted()
	p.r.SetGates()
}

// addLocked adds p to the replicas. It returns false if its link has ended, or if this node is
// stopping. The caller holds r.mu.
func (r *Replicas) addLocked(p *peer) bool {
	if r.ctx.Err() != nil || p.ended() {
		return false
	}
	r.noteNewerWritesLocked()
	r.peers = append(r.peers, p)
	r.npeers.Add(1)
	return true
}

// feed sends the stream until the link ends.
func (p *peer) feed(rd *changelog.Reader) {
	l := p.r.log
	defer l.Detach(rd)
	round := rounds{near: sameHost(p.conn.LocalAddr(), p.conn.RemoteAddr())}
	d := newDirect(p, rd)
	for sent := 0; ; {
		b, ok := l.Next(rd, sent)
		if !ok {
			if _, over := l.ReaderLost(rd); !over {
				return
			}
			_, lag := l.ReaderLag(rd)
			p.r.mu.Lock()
			p.r.cutOffLocked(p, lag, p.r.clock.Now())
			p.r.mu.Unlock()
			return
		}
		if sent = len(b); sent == 0 {
			if !d.sleep() {
				return
			}
			continue
		}
		if !round.mayBegin(p, rd, len(b)) {
			sent = 0
		} else {
			// With safe writes, clients wait for the replica's fsync too, so the two run side by side.
			sent = l.Sendable(rd, len(b), !p.r.held.State().On)
			if p.write(b[:sent]) != nil {
				return
			}
			round.shorten(len(b) - sent)
		}
		if p.ended() {
			return
		}
	}
}

// ack handles REPLCONF ACK on the session's goroutine.
func (p *peer) ack(off, fack int64, busy, declines bool) {
	now := p.r.clock.Now()
	p.ackAt.Set(now)
	p.r.mu.Lock()
	p.declines = declines
	was := p.state
	loaded := (was == peerBeside || was == peerLoading) && p.start.At(off).Covers(p.start)
	if loaded {
		p.state = peerOnline
		p.noteOutcomeLocked()
	}
	if p.state == peerOnline { // an earlier offset would be one of its old data
		p.ackOff.Store(max(p.ackOff.Load(), off))
		p.fackOff.Store(max(p.fackOff.Load(), fack))
		p.progress.Report(&p.r.lag.stream, off, busy, now)
	}
	p.r.mu.Unlock()
	if loaded {
		p.cameOnline()
	}
	if loaded && was == peerBeside {
		p.r.slog.Info("Synchronization with replica " + p.name() + " succeeded")
	}
	poke(p.acked)
	poke(p.r.acked)
	p.r.checkWaits()
}

// poke wakes the reader of a channel with room for one element.
func poke(wake chan struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

var (
	pingCommand   = resp.AppendCommandStrings(nil, "PING")
	getackCommand = resp.AppendCommandStrings(nil, "REPLCONF", "GETACK", "*")
)

// tickPeers pings replicas, sends signs of life to those that wait, and drops those that
// are silent or too slow.
func (r *Replicas) tickPeers(s *local.Settings, now time.Time) {
	primary := !r.node.IsReplica()
	r.mu.Lock()
	drop := r.tickPlacesLocked(now)
	timedOut := func(p *peer, phase string) {
		drop = append(drop, p)
		if p.state != peerOnline { // that is an outage, which says nothing about the next sync
			p.failLocked(fmt.Errorf("the replica has not responded for repl-timeout (%s)", phase))
		}
		r.slog.Warn("Disconnecting timedout replica (" + phase + "): " + p.nameLocked())
	}
	switch {
	case !primary || len(r.peers) == 0 || r.log.InRecovery(): // a higher offset would pass for newer data
		r.lastPing = now // the first ping is due one period after the first replica came
	case now.Sub(r.lastPing) >= s.PingPeriod && !r.e.Gates.Load().OffsetFixed():
		r.lastPing = now
		r.Append(pingCommand)
	}
	for _, p := range r.peers {
		switch p.state {
		case peerWaitSide:
			if (p.other == nil || p.other.state == peerNone) && now.Sub(p.asked) > s.Timeout {
				timedOut(p, "no connection for its snapshot")
			}
		case peerWaitStart, peerWaitEnd:
			if (p.state == peerWaitStart || p.chunks == nil) && now.Sub(p.nudged) >= time.Second {
				p.nudged = now
				p.conn.Push([]byte("\n"))
			}
			if len(p.chunks) == 0 && p.conn.OutputPending() == 0 {
				p.sentAt.Set(now) // it waits for the walk, which may wait for another replica
			}
			if p.state == peerWaitEnd && p.chunks != nil && now.Sub(p.sentAt.Time()) > s.Timeout {
				timedOut(p, "full sync")
				continue
			}
		case peerSendBulk:
			if now.Sub(p.sentAt.Time()) > s.Timeout {
				timedOut(p, "full sync")
				continue
			}
		case peerLoading, peerOnline:
			if p.psync && now.Sub(p.ackAt.Time()) > s.Timeout {
				timedOut(p, "streaming sync")
				continue
			}
		}
		if s.OutputHard|s.OutputSoft == 0 {
			continue
		}
		var lag int64
		if p.reader != nil {
			_, lag = r.log.ReaderLag(p.reader)
		}
		if p.chunks != nil && len(p.chunks) == cap(p.chunks) {
			lag += r.heldLocked() // the walk waits for this one
		}
		hardLimit, softLimit := s.OutputLimits()
		hard := lag > hardLimit && hardLimit > 0
		soft := lag > softLimit && softLimit > 0
		switch online := p.state == peerOnline; {
		case !soft, !online: // until then it takes nothing of the stream
			p.soft = time.Time{}
			if online && lag < max(softLimit, s.BacklogSize)/8 {
				delete(r.slow, p.nameLocked())
			}
		case p.soft.IsZero():
			p.soft = now
		}
		softTooLong := soft && !p.soft.IsZero() && now.Sub(p.soft) >= s.OutputSoftTime
		if hard || softTooLong {
			drop = append(drop, p)
			r.cutOffLocked(p, lag, now)
		}
	}
	r.mu.Unlock()
	for _, p := range drop {
		p.close()
	}
}

// SetGates closes or opens the gates of min-replicas-to-write and of safe writes. As in Redis, the former counts
// signs of life, also those of a replica that loads its snapshot.
func (r *Replicas) SetGates() {
	r.mu.Lock()
	defer r.mu.Unlock()
	s, now := r.node.Settings(), r.clock.Now() // under the lock, or a slow tick could undo a CONFIG SET

	r.goodReplica = 0
	for _, p := range r.peers {
		if p.isCopyLocked() && p.state.shownOnline() && now.Sub(p.ackAt.Time()).Truncate(time.Second) <= s.MinReplicasMaxLag {
			r.goodReplica++
		}
	}
	few := s.MinReplicas > 0 && s.MinReplicasMaxLag > 0 && r.goodReplica < s.MinReplicas
	due := false
	if safe := r.held.State(); safe.Holds() {
		r.goodReplica = len(safe.Must)
		// A node that does not lead has no set. Its view makes clients wait or go elsewhere.
		few = safe.Leads && !r.safeEnough(r.goodReplica)
		due = safe.Leads && r.replicasDue(few)
	}
	r.e.Admission.SetReplicaGates(few, due, max(1, s.MinReplicas))
}
