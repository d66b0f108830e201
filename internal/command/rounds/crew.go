package rounds

import (
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/skeindb/skein/internal/base/spin"
	"github.com/skeindb/skein/internal/base/yield"
)

// maxTasks is the most tasks of a job.
const maxTasks = 128

// Crew shares short jobs between one goroutine and some helpers, which start on demand and end when they find no work.
// The caller takes every task that no helper has begun, so a job never waits for a core that is busy elsewhere.
type Crew struct {
	job     atomic.Pointer[job] // the latest; nil after Rest
	awake   []atomic.Bool       // by member; 0 is the caller
	helpers sync.WaitGroup
}

type job struct {
	run   func(member, task int)
	taken []atomic.Bool
	left  atomic.Int32
	done  chan struct{}
}

// NewCrew returns a crew of so many members, including the caller.
func NewCrew(size int) *Crew { return &Crew{awake: make([]atomic.Bool, size)} }

// Size returns the number of members.
func (c *Crew) Size() int { return len(c.awake) }

// Share calls run once for each task, and returns when all calls have. A member runs one task at a time, and prefers the
// same tasks in each job.
func (c *Crew) Share(tasks int, run func(member, task int)) {
	if tasks < 2 {
		c.Rest()
		for task := range tasks {
			run(0, task)
		}
		return
	}

	j := &job{run: run, taken: make([]atomic.Bool, tasks), done: make(chan struct{})}
	j.left.Store(int32(tasks))
	c.job.Store(j)
	c.wake(tasks)

	c.work(j, 0)
	if !await(0, func() bool { return j.left.Load() == 0 }) {
		<-j.done
	}
}

func (c *Crew) wake(members int) {
	woken := false
	for m := 1; m < min(len(c.awake), members); m++ {
		asleep := c.awake[m].CompareAndSwap(false, true)
		if asleep {
			c.helpers.Go(func() { c.help(m) })
			woken = true
		}
	}
	if woken {
		c.helpers.Go(func() {}) // the scheduler keeps the newest goroutine for this core, and lets others take it only after a sleep
	}
}

// Rest tells the helpers that no job follows at once.
func (c *Crew) Rest() { c.job.Store(nil) }

// Stop is Rest, and waits until they are gone.
func (c *Crew) Stop() {
	c.Rest()
	c.helpers.Wait()
}

func (c *Crew) help(member int) {
	defer c.awake[member].Store(false)
	for j := c.job.Load(); j != nil; j = c.job.Load() {
		c.work(j, member)
		if !await(member, func() bool { return c.job.Load() != j }) {
			return
		}
	}
}

// await spins for a moment, and reports whether a condition has come true. To wake a sleeping thread can take as long as half
// a round. So the first two members outwait the caller's work between two rounds, but not the others, since they may be many.
func await(member int, condition func() bool) bool {
	spins := 10
	if member < 2 {
		spins = 50
	}
	for range spins {
		if spin.Until(condition) {
			return true
		}
		if member > 0 {
			runtime.Gosched()
		}
		yield.Thread() // on a busy machine, the awaited member may need this very core
	}
	return false
}

func (c *Crew) work(j *job, member int) {
	for task := member; task < len(j.taken); task += len(c.awake) {
		j.try(member, task)
	}
	for task := len(j.taken) - 1; task >= 0; task-- {
		j.try(member, task)
	}
}

func (j *job) try(member, task int) {
	ours := !j.taken[task].Load() && j.taken[task].CompareAndSwap(false, true)
	if !ours {
		return
	}

	j.run(member, task)
	if left := j.left.Add(-1); left == 0 {
		close(j.done)
	}
}
