package writeorder

import (
	"sync"
	"sync/atomic"

	"github.com/skeindb/skein/internal/base/rawio"
)

const noSocket = -1

// hangups watches the sockets of the batches that have claims. A socket stays in it until its claim is in force
// because of the close, or has ended. So a batch that finds no closed socket here cannot miss such a claim.
type hangups struct {
	count atomic.Int32 // of places

	mu     sync.RWMutex
	set    *rawio.CloseSet // nil while there are no places
	places map[int]*Place  // by socket
}

// NoticeHangups brings the claims of all clients into force that have hung up before the call. Call it between
// reading a batch and running it, without locks. It costs one load while there are no claims, and else one system call.
func (t *Table) NoticeHangups() {
	if t.Watching() {
		t.noticeHangups()
	}
}

// Watching reports whether some claim waits for the close of its client.
func (t *Table) Watching() bool { return t.hangups.count.Load() != 0 }

func (t *Table) noticeHangups() {
	for p, socket := t.hangups.next(); p != nil; p, socket = t.hangups.next() {
		p.hungUp(t, socket)
	}
}

func (p *Place) hungUp(t *Table, socket int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.claim == nil || p.socket != socket { // another caller was first, or the batch has left
		return
	}

	p.claim.hungUp = true
	t.enforce(p.claim)
	p.claimUnread(t, true)
	t.hangups.forget(p)
}

// next returns a place whose client has hung up, or nil.
func (h *hangups) next() (p *Place, socket int) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	if h.set == nil {
		return nil, noSocket
	}
	socket, ok := h.set.Closed()
	if !ok {
		return nil, noSocket
	}
	return h.places[socket], socket
}

// watch sets p.socket, to noSocket if it cannot watch that. The caller holds p.mu.
func (h *hangups) watch(p *Place) {
	p.socket = noSocket
	socket := p.batch.Socket()
	if socket < 0 {
		return
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	if h.set == nil {
		set, err := rawio.NewCloseSet()
		if err != nil {
			return
		}
		h.set, h.places = set, map[int]*Place{}
	}
	if h.set.Add(socket) == nil {
		p.socket, h.places[socket] = socket, p
	}
	h.recount()
}

// forget undoes watch. The caller holds p.mu.
func (h *hangups) forget(p *Place) {
	socket := p.socket
	if socket == noSocket {
		return
	}
	p.socket = noSocket

	h.mu.Lock()
	defer h.mu.Unlock()
	if h.places[socket] == p { // after CLIENT KILL, another connection may have got that number
		h.set.Remove(socket)
		delete(h.places, socket)
		h.recount()
	}
}

// recount follows each change of places. The caller holds mu.
func (h *hangups) recount() {
	h.count.Store(int32(len(h.places)))
	if len(h.places) == 0 {
		h.set.Close()
		h.set, h.places = nil, nil
	}
}
