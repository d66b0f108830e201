package bykey

import (
	"context"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/cluster/migration/calledoff"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
)

const errSweeping = "TRYAGAIN The keys were not moved, because the target is still deleting stale copies from a move that was called off"

// excludeSweep keeps the sweep of the slot from taking the keys that are about to be sent for stale copies. If
// a sweep is deleting, it waits until the time end. Unless it returns an error reply, admitSweep must follow.
func (t *transfer) excludeSweep(c *command.Ctx, end time.Time) (errText string) {
	for t.m.opt.Sweeper != nil {
		busy := t.m.opt.Sweeper.BeginMigrate(t.slot)
		if busy == nil {
			break
		}
		if !c.MayBlock || !time.Now().Before(end) {
			return errSweeping
		}

		primary := engine.SessionOf(c).Yield(func() {
			select {
			case <-busy:
			case <-time.After(time.Until(end)):
			}
		})
		if !primary {
			return command.ErrUnblockedRole
		}
	}
	return ""
}

// admitSweep tells the Sweeper what has become of the keys.
func (t *transfer) admitSweep(c *command.Ctx) {
	if t.m.opt.Sweeper == nil {
		return
	}

	outcome := calledoff.Outcome{DB: c.DB}
	accepted := t.accepted
	for i, arg := range t.args {
		switch {
		case len(accepted) > 0 && accepted[0] == arg:
			outcome.Accepted, accepted = append(outcome.Accepted, t.keys[i]), accepted[1:]
		case t.unsure:
			outcome.Unanswered = append(outcome.Unanswered, t.keys[i])
		}
	}
	if t.unsure {
		outcome.Login = t.m.login(t.r)
	}
	t.m.opt.Sweeper.EndMigrate(t.slot, outcome)
}

// login returns a function that connects as a MIGRATE does. It keeps nothing of r.
func (m *Migrator) login(r *request) calledoff.Login {
	host, port := r.host, r.port
	var auth []string
	switch {
	case r.auth && r.user != nil:
		auth = []string{"AUTH", string(r.user), string(r.password)}
	case r.auth:
		auth = []string{"AUTH", string(r.password)}
	}

	return func(ctx context.Context) (*client.Conn, error) {
		nc, err := m.opt.Dial(ctx, host, port)
		if err != nil {
			return nil, err
		}
		conn := client.New(nc)
		if auth == nil {
			return conn, nil
		}

		defer context.AfterFunc(ctx, func() { conn.Close() })()
		if _, err := conn.Call(auth...); err != nil {
			conn.Close()
			return nil, err
		}
		return conn, nil
	}
}
