package clusteradmin

import (
	"fmt"
	"strconv"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/health"
)

// knowTasks reports whether both primaries of a move, and their running replicas, have Redis's
// atomic slot migration.
func (t *tool) knowTasks(p *health.Picture, m transfer) bool {
	for _, n := range p.Nodes {
		side := n == m.from || n == m.to
		if !side && (!n.Up || n.Primary != m.from.ID && n.Primary != m.to.ID) {
			continue
		}
		v, err := t.do(n.Addr, "COMMAND", "INFO", "cluster|migration") // a replica answers this while it loads, too
		switch {
		case err != nil && !side && !client.Refused(err): // it has just gone down
		case err != nil || len(v.Elems) == 0 || v.Elems[0].Null:
			return false
		}
	}
	return true
}

// byTask moves slots with CLUSTER MIGRATION IMPORT. The target tries again by itself after a failure,
// also with the successor of a source that has died, so it gets settleTime for that.
func (t *tool) byTask(m transfer, b *progress) error {
	args := []string{"CLUSTER", "MIGRATION", "IMPORT"}
	for _, r := range ranges(m.slots) {
		args = append(args, strconv.Itoa(r[0]), strconv.Itoa(r[1]))
	}
	v, err := t.do(m.to.Addr, args...)
	if client.HasCode(err, "NOPERM") {
		return errNotAtOnce
	}
	if err != nil {
		return err
	}
	id := v.Text()
	defer t.releaseSource(m.from.Addr, id)
	var failingSince time.Time
	for began := time.Now(); ; {
		task, err := t.task(m.to.Addr, id)
		if err != nil {
			return fmt.Errorf("the migration from %s to %s was interrupted: %w. Run the command again when the cluster has recovered", m.from.Addr, m.to.Addr, err)
		}
		state, why := task.Field("state").Text(), task.Field("last_error").Text()
		if state == "failed" && failingSince.IsZero() {
			failingSince = time.Now()
		}
		switch {
		case state == "completed":
			b.add(len(m.slots))
			return nil
		case state == "":
			return fmt.Errorf("%s has restarted during the migration from %s. Run the command again", m.to.Addr, m.from.Addr)
		case state == "canceled":
			return fmt.Errorf("the migration from %s to %s was cancelled: %s", m.from.Addr, m.to.Addr, why)
		case state == "failed" && client.NeedsKeyByKey(why):
			return t.cancelTask(m.to.Addr, id, errNotAtOnce)
		case state == "failed" && time.Since(failingSince) > settleTime:
			if atSource, _ := t.task(m.from.Addr, id); atSource.Field("last_error").Text() != "" {
				why += "; the source says: " + atSource.Field("last_error").Text()
			}
			return t.cancelTask(m.to.Addr, id, fmt.Errorf("the migration from %s to %s keeps failing: %s", m.from.Addr, m.to.Addr, why))
		}
		select {
		case <-t.ctx.Done():
			return t.cancelTask(m.to.Addr, id, errInterrupted)
		case <-time.After(pollDelay(began)):
		}
		if state == "failed" {
			t.out.Status("Trying again: " + why)
		} else {
			b.draw()
		}
	}
}

// task returns a node's entry in CLUSTER MIGRATION STATUS, which has no fields if there is none.
func (t *tool) task(addr, id string) (resp.Reply, error) {
	v, err := t.do(addr, "CLUSTER", "MIGRATION", "STATUS", "ID", id)
	if err != nil || len(v.Elems) == 0 {
		return resp.Reply{}, err
	}
	return v.Elems[0], nil
}

// cancelTask cancels a task and returns reason, or why it could not.
func (t *tool) cancelTask(addr, id string, reason error) error {
	if _, err := t.do(addr, "CLUSTER", "MIGRATION", "CANCEL", "ID", id); err != nil {
		return fmt.Errorf("cannot cancel the migration task %s: %w", id, err)
	}
	return reason
}

// releaseSource waits a moment until a task has ended at the source too, which takes part in only
// one at a time. It cancels a failed one, which would block CLUSTER SETSLOT for its slots. One that
// is still running must not be cancelled, because the target may be taking the slots.
func (t *tool) releaseSource(addr, id string) {
	for began := time.Now(); time.Since(began) < 2*time.Second; time.Sleep(pollDelay(began)) {
		task, _ := t.task(addr, id) // a source that is down has no task
		switch task.Field("state").Text() {
		case "", "completed", "canceled":
			return
		case "failed":
			t.cancelTask(addr, id, nil) // if this fails, the next task replaces it
			return
		}
	}
}
