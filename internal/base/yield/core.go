package yield

import "time"

// A Core lets a goroutine with much work share its processor core with other threads. The kernel
// often puts a thread that has just woken behind a busy one, and leaves it there for the rest of a
// time slice, which is some milliseconds. The zero value is ready to use.
type Core struct {
	next time.Time // of the next offer
}

// Offer lets the threads run that wait for this core. Then it does nothing for a period that grows
// with the square of the time that they took. Otherwise a busy neighbour would get a whole time
// slice for each short step of the work. The caller must not hold locks.
func (c *Core) Offer() { c.offer(yieldThread) }

// Thread lets the threads run that wait for this core.
func Thread() { yieldThread() }

func (c *Core) offer(yield func()) {
	began := time.Now()
	if began.Before(c.next) {
		return
	}
	yield()
	ended := time.Now()
	took := min(ended.Sub(began), 30*time.Millisecond)
	c.next = ended.Add(max(took*took/time.Millisecond, shortest))
}
