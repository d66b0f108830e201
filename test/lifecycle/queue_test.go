package lifecycle

import (
	"fmt"
	"sync"
	"time"
)

const (
	producers  = 2 // the other clients are workers
	popTimeout = 100 * time.Millisecond
)

// queue has producers that push jobs, and workers that block until they can move one to a second
// list. Invariant: a job exists once, reaches one worker, and no worker times out while a job waits.
type queue struct {
	waiting, taken string
	ledger         ledger

	mu            sync.Mutex
	pushes, pops  map[string]result // the acknowledged ones, by job
	timeouts      []result
	uncertainPops int
}

func newQueue(tag string) application {
	return &queue{waiting: tag + "waiting", taken: tag + "taken", pushes: map[string]result{}, pops: map[string]result{}}
}

func (q *queue) step(c *client) error {
	if c.index >= producers {
		return q.pop(c)
	}
	q.ledger.record(func(job string) result {
		push := command{"RPUSH", q.waiting, job}
		if c.index == 0 { // leaves time for an event between the push and the wake-up of a worker
			push = command{"EVAL", "redis.call('RPUSH', KEYS[1], ARGV[1]) " + luaWork + luaWork, "1", q.waiting, job}
		}
		r := c.do(q.waiting, push)
		q.mu.Lock()
		defer q.mu.Unlock()
		if r.outcome == acknowledged {
			q.pushes[job] = r
		}
		return r
	})
	return nil
}

func (q *queue) pop(c *client) error {
	r := c.do(q.waiting, command{"BLMOVE", q.waiting, q.taken, "LEFT", "RIGHT", fmt.Sprint(popTimeout.Seconds())})
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case r.outcome == refused:
	case r.outcome == uncertain:
		q.uncertainPops++
	case r.Null:
		q.timeouts = append(q.timeouts, r)
	default:
		if _, again := q.pops[r.Text()]; again {
			return fmt.Errorf("job %s was delivered twice", r.Text())
		}
		q.pops[r.Text()] = r
	}
	return nil
}

func (q *queue) check(read reader) error {
	if len(q.pops) == 0 {
		return fmt.Errorf("none of %d jobs was delivered", len(q.pushes))
	}
	copies := map[string]int{}
	for _, job := range read("LRANGE", q.taken, "0", "-1").Elems {
		copies[job.Text()]++
	}
	for job := range q.pops {
		if copies[job] == 0 {
			return fmt.Errorf("job %s was delivered, but is not among the taken jobs", job)
		}
	}
	if n := len(copies) - len(q.pops) - q.uncertainPops; n > 0 {
		return fmt.Errorf("%d jobs were taken, but reached no worker", n)
	}
	for _, job := range read("LRANGE", q.waiting, "0", "-1").Elems {
		copies[job.Text()]++
	}
	if err := q.ledger.check(copies); err != nil {
		return err
	}
	return q.checkTimeouts()
}

// checkTimeouts looks for a job that was pushed before a worker's timeout could run out, and was
// still on the same node afterwards.
func (q *queue) checkTimeouts() error {
	for job, pop := range q.pops {
		push := q.pushes[job]
		for _, idle := range q.timeouts {
			if push.node == idle.node && pop.node == idle.node && push.answered.Before(idle.sent.Add(popTimeout)) && pop.sent.After(idle.answered) {
				return fmt.Errorf("a worker timed out at %s while job %s was waiting", idle.node, job)
			}
		}
	}
	return nil
}
