package fault

import (
	"slices"
	"time"
)

// outageTimeouts is for how many node timeouts a run without excuses may leave clients unserved.
const outageTimeouts = 3

// watchOutages limits the outages of a run without excuses.
func (r *run) watchOutages() {
	if r.Faulty != "" {
		r.watchOneReplica()
		return
	}
	g := r.groups[0]
	go r.watchService(g, probe(g), outageTimeouts, func() bool { return false })
}

// watchService fails the run if a command does not succeed for so many node timeouts. That time begins
// anew with each further fault, after a long command, and while excused returns true. Its clients are
// patient, so a slow reply counts too.
func (r *run) watchService(g *group, command []string, timeouts time.Duration, excused func() bool) {
	limit, from := timeouts*r.longestTimeout(), r.now()
	for ; !r.stopping; time.Sleep(500 * time.Millisecond) {
		from = max(from, r.lastFault.At)
		if r.longCommands > 0 || excused() {
			from = r.now()
		}
		if r.now()-from > limit {
			r.fail(checkServes, "no %s in group %d has succeeded since %s (%s)", command[0], g.index, seconds(from), r.describe())
		}

		go func() {
			conn, err := r.connect(g.owner)
			if err != nil {
				return
			}
			defer conn.Close()
			replies, err := conn.exchange(limit, command)
			if err == nil && firstError(replies) == "" {
				from = r.now()
			}
		}()
	}
}

// beginsFault reports whether a step is a new fault, and not the end or the sequel of one.
func (s Step) beginsFault() bool {
	return !slices.Contains([]string{"wait", "repair", "repair-disk", "resume", "start", "start-offline", "backup", "restore", "expect-primary"}, s.Verb) &&
		!(s.Verb == "slow-cpu" && duration(s.Args[1]) == 0)
}
