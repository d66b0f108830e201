package feed

import (
	"bytes"

	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/durable/changelog"
)

// sendFiltered serves a client that wants no keys, such as redis-cli --replica. It sends
// the other parts of a snapshot and then, unless the client wants only the snapshot, the
// stream from there on.
func (r *Replicas) sendFiltered(p *peer) {
	r.wg.Go(func() {
		defer p.close()
		var functions [][]byte
		var rd *changelog.Reader
		var at *rdb.ReplInfo
		var err error
		joined := true
		r.log.Cut(func() {
			if r.e.Store.Incomplete() { // the libraries may be missing too
				err = store.ErrIncomplete
				return
			}
			r.mu.Lock()
			defer r.mu.Unlock()
			if p.wantFunctions {
				functions = r.data.Functions.Save()
			}
			if p.rdbOnly {
				return
			}
			if at, err = r.beginStream(false); err != nil {
				return
			}
			rd = r.log.Attach(at.Offset)
			p.start = rd.Start()
			p.sentAt.Set(r.clock.Now())
			p.state, p.reader, p.fed, p.cutAt = peerSendBulk, rd, true, r.clock.Now()
			joined = r.addLocked(p)
		})
		if err != nil {
			p.conn.Write([]byte(noSnapshot))
			return
		}
		if !joined || !p.sendRest(functions, at) {
			if rd != nil {
				r.log.Detach(rd)
			}
			return
		}
		if rd == nil {
			<-p.gone // the client has what it came for and hangs up
			return
		}
		select { // the mark must be the last thing that the client reads for now
		case <-p.acked:
			p.feed(rd)
		case <-p.gone:
			r.log.Detach(rd)
		}
	})
}

// sendRest sends a snapshot that holds only the libraries. at is its place in the stream,
// nil if no stream follows.
func (p *peer) sendRest(functions [][]byte, at *rdb.ReplInfo) bool {
	mark := changelog.NewID()
	var b bytes.Buffer
	if p.psync && at != nil {
		b.Write(fullResync(at))
	}
	b.WriteString("$EOF:" + mark + "\r\n")
	w := rdb.NewWriter(&b, rdb.WriterOptions{Checksum: true})
	w.Info(&rdb.Info{ServerVersion: p.r.e.Env.RedisVersion(), CreatedSec: p.r.clock.Now().Unix()})
	for _, f := range functions {
		w.Function(f)
	}
	if w.Close() != nil {
		return false
	}
	b.WriteString(mark)
	return p.writeLast(b.Bytes()) == nil
}
