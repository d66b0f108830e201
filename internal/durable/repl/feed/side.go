package feed

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/skeindb/skein/internal/base/replclient"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/durable/changelog"
	"github.com/skeindb/skein/internal/durable/repl/local"
)

// A snapshot may go over a connection of its own, the side, while the main connection carries the
// stream from the cut on. Then it is the replica that keeps the stream until it has loaded, not the
// primary. Redis and Valkey each have their way to agree on that:
//
//	       Redis 8 (repl-rdb-channel)         Valkey 8 (dual-channel-replication-enabled)
//	main   PSYNC, +RDBCHANNELSYNC <main id>   PSYNC, +DUALCHANNELSYNC
//	side   REPLCONF main-ch-client-id <id>    REPLCONF rdb-channel 1
//	side   PSYNC ? -1, +FULLRESYNC ...        SYNC, $ENDOFF:<offset> <history> <db> <side id>
//	main                                      REPLCONF set-rdb-client-id <id>, PSYNC, +CONTINUE
//
// The replica is online with its first ACK. This file is the primary's part, follow/sidelink.go the replica's.

// sideWay is one of the two ways, or a set of them.
type sideWay uint8

const (
	redisWay sideWay = 1 << iota
	valkeyWay
)

// keptPlace keeps the stream from a cut on for a main connection that is still to ask for it, in
// Valkey's way. It outlives its side, since a small snapshot may be through before that.
type keptPlace struct {
	side   *peer
	reader *changelog.Reader
}

// placeGrace is how long a place is kept after its snapshot was sent.
const placeGrace = time.Minute

// offerSide answers a PSYNC that needs a full sync with a call for a second connection, if both
// ends are set to that, or if the data is large and the replica offers its disk.
func (r *Replicas) offerSide(c *command.Ctx, p *peer) bool {
	s := r.node.Settings()
	r.mu.Lock()
	overflows := p.overflows
	wantsAll := !p.rdbOnly && !p.isSide && !p.filter
	offers, plain := p.offers, !wantsAll || !p.eof
	r.mu.Unlock()
	switch {
	case plain || !s.Diskless:
		return false
	case offers&redisWay != 0 && s.RDBChannel, overflows && r.e.Store.Heap.Used() >= s.OverflowFrom:
		r.mu.Lock() // before the reply leaves: the side may come at once
		p.way, p.state, p.asked = redisWay, peerWaitSide, r.clock.Now()
		ok := r.addLocked(p)
		r.mu.Unlock()
		c.Simple("RDBCHANNELSYNC " + strconv.FormatInt(p.client.ID, 10))
		p.become(c)
		if !ok {
			p.close()
		}
	case offers&valkeyWay != 0 && s.DualChannel:
		c.Simple("DUALCHANNELSYNC")
	default:
		return false
	}
	return true
}

// sideOption handles an option of REPLCONF that ties two connections together.
func (p *peer) sideOption(name string, value []byte, mayBlock bool) (errText string) {
	switch n, ok := command.ParseInt(value); {
	case !ok:
		return command.ErrNotInteger
	case name == "rdb-channel" && n == 1:
		p.beSide()
	case name == "main-ch-client-id" && !p.nameMain(n), name == "set-rdb-client-id" && !p.nameSide(n, mayBlock):
		return "ERR Unrecognized RDB client id: " + string(value)
	}
	return ""
}

// beSide handles REPLCONF rdb-channel 1. Unless the side names a main connection, it is in Valkey's way.
func (p *peer) beSide() {
	p.r.mu.Lock()
	defer p.r.mu.Unlock()
	if p.state == peerNone && !p.isSide {
		p.isSide, p.way = true, valkeyWay
	}
}

// nameMain handles REPLCONF main-ch-client-id, from a side. It reports whether that connection
// waits for one.
func (p *peer) nameMain(id int64) bool {
	r := p.r
	r.mu.Lock()
	defer r.mu.Unlock()
	i := slices.IndexFunc(r.peers, func(m *peer) bool { return m.client.ID == id && m.state == peerWaitSide && m.other == nil })
	if i < 0 || p.state != peerNone || p.other != nil {
		return false
	}
	main := r.peers[i]
	p.isSide, p.way, p.version, p.unsharded = true, redisWay, main.version, main.unsharded
	p.product = cmp.Or(p.product, main.product)
	p.other, main.other = main, p
	return true
}

// nameSide handles REPLCONF set-rdb-client-id, from a main connection. It reports whether a place
// is kept for that side.
func (p *peer) nameSide(id int64, mayBlock bool) bool {
	r := p.r
	r.mu.Lock()
	place, ok := r.places[id]
	p.sideID = id
	r.mu.Unlock()
	if ok && mayBlock && r.node.Stops.At(local.StopAfterCut) {
		<-place.side.gone
	}
	return ok
}

// cutLocked gives the main connection of side p its place in the stream. The caller holds r.mu.
func (p *peer) cutLocked(rd *changelog.Reader) {
	r, main := p.r, p.other
	switch {
	case p.way == valkeyWay:
		r.places[p.client.ID] = keptPlace{p, rd}
	case main.ended():
		r.log.Detach(rd)
	default:
		main.state, main.reader, main.start, main.fed = peerBeside, rd, rd.Start(), true
		r.wg.Go(func() {
			defer main.close()
			main.feed(rd)
		})
	}
}

// serveSide sends the snapshot over a side, and ends that.
func (t *transfer) serveSide(p *peer, at *rdb.ReplInfo) {
	defer p.close()
	head := fullResync(at)
	if p.way == valkeyWay {
		head = fmt.Appendf(nil, "%s%d %s %d %d\r\n", replclient.EndOff, at.Offset, at.ID, at.DB, p.client.ID)
	}
	if p.write(head) != nil || !t.sendChunks(p) {
		return
	}
	t.r.mu.Lock() // before the mark, at which the replica may hang up
	p.delivered, p.onlineAt = true, t.r.clock.Now()
	t.r.mu.Unlock()
	p.write([]byte(t.mark)) // a replica that misses it ends both connections
	t.r.node.Stops.Reach(local.StopAfterCut)
}

// joinSideLocked ties a connection whose stream continues to the side that it has named, and
// reports whether there is one. The caller holds r.mu.
func (p *peer) joinSideLocked() bool {
	place, ok := p.r.places[p.sideID]
	if ok {
		p.way, p.other, place.side.other = valkeyWay, place.side, p
		p.r.dropPlaceLocked(p.sideID)
	}
	return ok
}

func (r *Replicas) dropPlaceLocked(id int64) {
	if place, ok := r.places[id]; ok {
		r.log.Detach(place.reader)
		delete(r.places, id)
	}
}

// orphanLocked returns the connection that is of no use now that p has ended, or nil. The caller
// holds r.mu.
func (p *peer) orphanLocked() *peer {
	if p.isSide && p.delivered {
		return nil // its work is done
	}
	p.r.dropPlaceLocked(p.client.ID)
	return p.other
}

// tickPlacesLocked gives up places that are beyond the output limit or that nobody has asked for,
// and returns their sides. The caller holds r.mu.
func (r *Replicas) tickPlacesLocked(now time.Time) (drop []*peer) {
	grace := cmp.Or(time.Duration(r.placeGrace.Load()), placeGrace)
	for id, place := range r.places {
		p := place.side
		switch lost, over := r.log.ReaderLost(place.reader); {
		case over:
			_, lag := r.log.ReaderLag(place.reader)
			r.cutOffLocked(p, lag, now)
		case p.delivered && now.Sub(p.onlineAt) > grace:
			r.slog.Warn(fmt.Sprintf("Replica main channel failed to establish PSYNC within the grace period (%v): %s", grace, p.nameLocked()))
		case !lost:
			continue
		}
		r.dropPlaceLocked(id)
		drop = append(drop, p)
	}
	return drop
}

// SetPlaceGrace sets how long the stream is kept for a replica that has its snapshot and has not
// asked for the rest; 0: a minute.
func (r *Replicas) SetPlaceGrace(d time.Duration) { r.placeGrace.Store(int64(d)) }
