package connlimit

import (
	"sync"
)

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
//
// On a busy server, a handshake spends most of its turn waiting for a processor. So there is an extra turn for each other
// goroutine that waits for one, which keeps the handshakes' share near half.
type turns struct {
	maxExtra int
	runnable func() int // gostats.Runnable; unused if maxExtra is 0

	mu      sync.Mutex // a leaf
	free    int        // negative while extra turns are in use
	active  int
	waiting [begunLane + 1][]chan struct{}
	last    lane // the last of the alternating lanes that was examined
}

// request returns a channel that is closed when the caller's turn begins.
func (t *turns) request(l lane) <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()

	begins := make(chan struct{})
	t.waiting[l] = append(t.waiting[l], begins)
	t.grant()
	return begins
}

// release ends a turn.
func (t *turns) release() {
	t.mu.Lock()
	defer t.mu.Unlock()

	t.free++
	t.active--
	t.grant()
}

// grant begins as many turns as there is room for.
func (t *turns) grant() {
	extra := 0
	if t.maxExtra > 0 && t.free <= 1 {
		extra = min(max(t.runnable()-t.active, 0), t.maxExtra)
	}

	for t.free+extra > 0 {
		l, found := t.nextLane()
		if !found {
			return
		}

		t.free--
		t.active++
		close(t.waiting[l][0])
		t.waiting[l] = t.waiting[l][1:]
	}
}

// nextLane chooses the lane that gets the next turn.
func (t *turns) nextLane() (l lane, found bool) {
	l = begunLane
	for tried := lane(0); len(t.waiting[l]) == 0; tried++ {
		if tried == begunLane {
			return l, false
		}
		t.last = (t.last + 1) % begunLane
		l = t.last
	}
	return l, true
}
