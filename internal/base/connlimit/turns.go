package connlimit

import "sync"

// A lane is a queue of TLS handshakes.
type lane int

// Handshakes that have begun go first. The other lanes alternate, because anyone can ask for priority.
const (
	priorityLane lane = iota // see PriorityProtocol
	localLane                // from the loopback interface, as a container's probes are
	remoteLane
	begunLane
)

// turns limits how many TLS handshakes compute at once. Go's scheduler has no priorities, so every runnable
// handshake delays the connected clients and the cluster bus. The limits on connections bound the lanes.
type turns struct {
	mu      sync.Mutex // a leaf
	free    int
	waiting [begunLane + 1][]chan struct{}
	last    lane // the last of the alternating lanes that was examined
}

// request returns a channel that is closed when the caller's turn begins.
func (t *turns) request(l lane) <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()

	begins := make(chan struct{})
	if t.free > 0 {
		t.free--
		close(begins)
	} else {
		t.waiting[l] = append(t.waiting[l], begins)
	}
	return begins
}

// release ends a turn.
func (t *turns) release() {
	t.mu.Lock()
	defer t.mu.Unlock()

	l := begunLane
	for tried := lane(0); len(t.waiting[l]) == 0; tried++ {
		if tried == begunLane {
			t.free++
			return
		}
		t.last = (t.last + 1) % begunLane
		l = t.last
	}

	close(t.waiting[l][0])
	t.waiting[l] = t.waiting[l][1:]
}
