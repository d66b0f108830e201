package guides

import (
	"context"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/client"
)

// A queue is an application without cluster support. Its producer pushes numbered jobs, and its
// workers move them through the list "working" to "done". They reconnect after any error, and
// wait as long as the test for a reply, so a load balancer that leaves them hanging fails it.
type queue struct {
	host     *machine
	stop     func()
	sent     int
	accepted []string     // the jobs whose push was acknowledged
	finished atomic.Int64 // counts jobs
}

const finishJobs = `local n = 0
while redis.call('LMOVE', KEYS[1], KEYS[2], 'LEFT', 'RIGHT') do n = n + 1 end
return n`

func (q *queue) start(addr, db string) {
	ctx, cancel := context.WithCancel(q.host.t.Context())
	var wg sync.WaitGroup
	q.stop = func() { cancel(); wg.Wait() }
	q.host.t.Cleanup(q.stop)
	for _, task := range []func(*client.Conn) error{q.produce, q.work, q.work} {
		wg.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
				conn, err := q.host.dial(addr)
				if err != nil {
					continue
				}
				context.AfterFunc(ctx, func() { conn.Close() })
				c, err := client.On(conn, "", "my-password", patience)
				if err == nil {
					_, err = c.Ask(2*patience, "SELECT", db)
				}
				for ; err == nil; time.Sleep(5 * time.Millisecond) {
					err = task(c)
				}
				q.host.t.Logf("the queue reconnects: %v", err)
				conn.Close()
			}
		})
	}
}

func (q *queue) produce(c *client.Conn) error {
	q.sent++
	job := strconv.Itoa(q.sent)
	_, err := c.Ask(2*patience, "RPUSH", "jobs", job)
	if err == nil {
		q.accepted = append(q.accepted, job)
	}
	return err
}

func (q *queue) work(c *client.Conn) error {
	if _, err := c.Ask(2*patience, "BLMOVE", "jobs", "working", "LEFT", "RIGHT", "0"); err != nil {
		return err
	}
	_, err := c.Ask(2*patience, "EVAL", finishJobs, "2", "working", "done")
	if err == nil {
		q.finished.Add(1)
	}
	return err
}

// runs waits until the queue has finished more jobs.
func (q *queue) runs(when string) {
	began, goal := time.Now(), q.finished.Load()+100
	for ; q.finished.Load() < goal; time.Sleep(50 * time.Millisecond) {
		if time.Since(began) > patience {
			q.host.t.Fatalf("the queue stands still %s\n%s", when, q.host.logs())
		}
	}
	q.host.t.Logf("the queue took %.1f s for 100 jobs %s", time.Since(began).Seconds(), when)
}

// check requires that a database has each accepted job exactly once. The queue must be stopped.
func (q *queue) check(db string) {
	out, err := q.host.run(`printf 'MULTI\nLRANGE jobs 0 -1\nLRANGE working 0 -1\nLRANGE done 0 -1\nEXEC\n' | redis-cli -p 6380 -n ` + db)
	if err != nil {
		q.host.t.Fatalf("%v\n%s", err, out)
	}
	count := map[string]int{}
	for _, job := range strings.Fields(out) {
		count[job]++
	}
	for _, job := range q.accepted {
		if count[job] != 1 {
			q.host.t.Fatalf("database %s has job %s of %d %d times", db, job, q.sent, count[job])
		}
	}
	q.host.t.Logf("the queue's %d accepted jobs are all in database %s", len(q.accepted), db)
}
