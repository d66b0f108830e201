package owner

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/tracking"
)

// standIns track keys at an owner for the caching clients of proxy ports. Each sends its invalidations on the link
// that has registered it, as a push with the client's ID and the message, and ends with that link.
type standIns struct {
	mu   sync.RWMutex // taken before the locks of package tracking
	byID map[int64]*standIn
}

// standIn implements tracking.Conn.
type standIn struct {
	cache tracking.Client
	id    int64
	link  atomic.Pointer[clients.Client]
}

// maxUnsent limits the output of a link with stand-ins, whose other end may have stopped reading.
const maxUnsent = 1 << 30

func (s *standIn) Push(message []byte) {
	conn := s.link.Load().Conn()
	conn.Push(append(resp.AppendHeader([]byte(">2\r\n"), resp.Integer, s.id), message...))
	if conn.OutputPending() > maxUnsent {
		s.link.Load().Kill()
	}
}

// Kill is called if nobody knows whether a key has changed. After an empty message the client drops its whole cache.
// It stays connected, because its next reads go to whichever node then owns the key.
func (s *standIn) Kill()                    { s.Push([]byte("*0\r\n")) }
func (s *standIn) RESP3() bool              { return true }
func (s *standIn) Subscribed() bool         { return false }
func (s *standIn) SetTracking(bool)         {}
func (s *standIn) Remote() *tracking.Remote { return nil }

func (t *standIns) find(id int64) *tracking.Client {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if s := t.byID[id]; s != nil {
		return &s.cache
	}
	return nil
}

// track runs CLUSTER FORWARD TRACK.
func (t *standIns) track(e *engine.Engine, link *clients.Client, id int64, mode []byte, args [][]byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byID == nil {
		t.byID = map[int64]*standIn{}
	}
	s := t.byID[id]
	if command.Word(mode, "off") {
		if s != nil && s.link.Load() == link {
			s.cache.Stop()
			delete(t.byID, id)
		}
		return
	}
	if s == nil {
		s = &standIn{id: id}
		s.cache.Init(&e.Tracking, s, -id)
		t.byID[id] = s
	}
	var prefixes []string
	for _, arg := range args {
		prefixes = append(prefixes, string(arg))
	}
	s.link.Store(link)
	s.cache.Mirror(command.Word(mode, "noloop"), prefixes)
}

func (p *Node) sweepStandIns() {
	for tick := time.Tick(time.Second); ; p.standIns.sweep(p.Engine) {
		select {
		case <-p.Links.Context().Done():
			return
		case <-tick:
		}
	}
}

// sweep removes the stand-ins whose link has closed.
func (t *standIns) sweep(e *engine.Engine) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, s := range t.byID {
		if e.Client(s.link.Load().ID) == nil {
			s.cache.Stop()
			delete(t.byID, id)
		}
	}
}
