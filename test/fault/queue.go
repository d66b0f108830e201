package fault

import (
	"maps"
	"slices"
	"strconv"
	"time"
)

// With the clients "queue" and safe writes, each proxy port has workers that wait as long as it takes. Each has a queue of
// its own, so a missing job is that worker's. Every acknowledged job is delivered or remains, except that a pop without a
// reply may lose one if it has met a failure (docs/reference/outages.md). Planned changes and the return of nodes excuse nothing.

// queues is the state of those workers.
type queues struct {
	workers  []*worker
	failedAt time.Duration   // when a failure last began or ended; 0: never
	endedBy  map[string]bool // the verbs that will end the partial faults in force
}

// worker takes jobs at one node.
type worker struct {
	home    *node
	port    string
	queue   string
	conn    *connection     // nil until connected
	waiting map[string]bool // acknowledged jobs that it has not received
	excused int             // pops that may have lost a job
}

func (r *run) startWorkers(port string) {
	for i, n := range slices.Repeat(r.members(), 2) {
		g := r.groups[0]
		w := &worker{home: n, port: port, queue: g.tag + "jobs:" + strconv.Itoa(i), waiting: map[string]bool{}}
		r.queues.workers = append(r.queues.workers, w)
		r.loop(g, w.act)
	}
}

// act connects, fills the queue, or takes one job.
func (w *worker) act(c *client) {
	const backlog, patience = 20, 40 * time.Second
	if w.conn == nil {
		w.conn = c.connectToProxy(w.home, w.port)
		return
	}

	command, pops := []string{"BLPOP", w.queue, "1"}, len(w.waiting) > w.excused
	if !pops {
		command = []string{"RPUSH", w.queue}
		for range backlog {
			command = append(command, c.newID("job"))
		}
	}

	sent := c.now()
	replies, err := w.conn.exchange(patience, command)
	switch {
	case err != nil:
		w.conn.Close()
		w.conn = nil
		if pops && c.queues.failedSince(sent-2*c.longestTimeout()) { // nodes need that long to notice a failure
			w.excused++
		}
	case firstError(replies) != "" || replies[0].Null:
	case pops:
		delete(w.waiting, replies[0].Elems[1].Text())
	default:
		for _, job := range command[2:] {
			w.waiting[job] = true
		}
	}
}

func (q *queues) failedSince(t time.Duration) bool {
	return len(q.endedBy) > 0 || (q.failedAt != 0 && q.failedAt >= t)
}

// note keeps track of the failures that a step begins or ends.
func (q *queues) note(step Step, now time.Duration) {
	end := "repair"
	switch step.Verb {
	case "wait", "backup", "restore", "start", "failover", "move", "expect-primary":
		return
	case "crash", "power-loss", "long-command":
		q.failedAt = now
		return
	case "slow-disk", "hang-disk":
		end = "repair-disk"
	case "pause":
		end = "resume"
	case "slow-cpu":
		end = step.Verb
	}

	q.failedAt = now
	if q.endedBy == nil {
		q.endedBy = map[string]bool{}
	}
	if step.beginsFault() || step.Verb == "start-offline" {
		q.endedBy[end] = true
	} else {
		delete(q.endedBy, step.Verb)
	}
}

// auditQueues fails the run if more jobs are missing than may be.
func (r *run) auditQueues() {
	g := r.groups[0]
	for _, w := range r.queues.workers {
		replies, err := r.commands(g.owner, []string{"SELECT", strconv.Itoa(g.db)}, []string{"LRANGE", w.queue, "0", "-1"})
		if problem := firstError(replies); err != nil || problem != "" {
			r.fail(checkServes, "%s does not serve %s after the cluster has recovered: %v %s", g.owner, w.queue, err, problem)
		}

		for _, job := range texts(replies[1]) {
			delete(w.waiting, job)
		}
		if len(w.waiting) > w.excused {
			r.fail(checkLost, "%v left %s and did not reach its worker at %s, but only %d pops have met a failure",
				slices.Sorted(maps.Keys(w.waiting)), w.queue, w.home, w.excused)
		}
	}
}
