package repl

import (
	"context"
	"math"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/durable/repl/follow"
	"github.com/skeindb/skein/internal/durable/role"
)

// In a FAILOVER, a primary pauses its writes and waits until a replica has everything. Then it
// follows that replica, and tells it in PSYNC to take over. role.Failover has the steps.

// failoverRequest holds the arguments of FAILOVER.
type failoverRequest struct {
	target  role.Address // without a host: the first replica that is ready
	force   bool
	timeout time.Duration // 0: none
}

// failoverPauseMs pauses writes until further notice.
const failoverPauseMs = 1 << 52

// failoverCommand implements FAILOVER [TO host port [FORCE]] [ABORT] [TIMEOUT ms]. It runs within a cut.
func (r *Repl) failoverCommand(c *command.Ctx) {
	if r.node.Cluster != nil {
		c.Error("ERR FAILOVER not allowed in cluster mode.")
		return
	}
	var next failoverRequest
	var abort bool
	var timeoutMs int64
	hasTimeout := false
	for a := c.ArgsFrom(1); a.More(); {
		switch {
		case !hasTimeout && a.Left() >= 2 && a.Is("timeout"):
			timeoutMs, hasTimeout = a.Int(), true
			if !a.Done() && a.Left() == 0 {
				return
			}
			if timeoutMs <= 0 {
				c.Error("ERR FAILOVER timeout must be greater than 0")
				return
			}
		case !abort && a.Is("abort"):
			abort = true
		case next.target.Host == "" && a.Left() >= 3 && a.Is("to"):
			next.target.Host = string(a.Next())
			port := a.Int()
			if c.Failed {
				return
			}
			next.target.Port = int(port)
		case next.target.Host != "" && !next.force && a.Is("force"):
			next.force = true
		default:
			c.Error(command.ErrSyntax)
			return
		}
	}
	if c.Failed {
		return
	}
	next.timeout = time.Duration(min(timeoutMs, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
	s, st, named := engine.SessionOf(c), r.Role(), next.target.Host != ""
	servers, _ := r.Feed.Servers(role.Address{})
	targets, online := r.Feed.Servers(next.target)
	switch {
	case s.Client.IsPrimary():
		c.Error("ERR FAILOVER not allowed in the stream of the primary.")
	case st.Failover != role.NoFailover && abort:
		finish := r.abortFailover("FAILOVER ABORT")
		s.Later(finish)
		c.OK()
	case st.Failover != role.NoFailover:
		c.Error("ERR FAILOVER already in progress.")
	case abort:
		c.Error("ERR No failover in progress.")
	case st.Replica():
		c.Error("ERR FAILOVER is not valid when server is a replica.")
	case servers == 0:
		c.Error("ERR FAILOVER requires connected replicas.")
	case next.force && (!hasTimeout || !named):
		c.Error("ERR FAILOVER with force option requires both a timeout and target HOST and IP.")
	case named && targets == 0:
		c.Error("ERR FAILOVER target HOST and PORT is not a replica.")
	case named && online == 0:
		c.Error("ERR FAILOVER target replica is not online.")
	default:
		r.slog.Info("FAILOVER requested", "target", targetName(next.target))
		ctx, cancel := context.WithCancel(r.ctx)
		r.cancelFailover = cancel
		r.role.BeginFailover()
		r.wg.Go(func() {
			defer cancel()
			r.runFailover(ctx, next)
		})
		c.OK()
	}
}

func targetName(a role.Address) string {
	if a.Host == "" {
		return "any"
	}
	return net.JoinHostPort(a.Host, strconv.Itoa(a.Port))
}

// runFailover waits until a replica has everything, or the time is over. ctx ends with the step
// role.AwaitingTarget.
func (r *Repl) runFailover(ctx context.Context, f failoverRequest) {
	var deadline <-chan time.Time
	if f.timeout > 0 {
		t := r.clock.NewTimer(f.timeout)
		defer t.Stop()
		deadline = t.C
	}
	select {
	case <-r.e.Locks.Running():
	case <-ctx.Done():
	}
	for asked, late := false, false; ctx.Err() == nil; {
		if _, ready := r.Feed.ServerInSync(f.target); ready || late {
			r.changeInCut(func() (finish func()) { return r.decideFailover(ctx, f, late) })
			continue
		}
		if !asked { // only if need be: a GETACK that the target has not read when it is promoted costs a full sync
			asked = true
			r.Feed.AskAcks()
		}
		select {
		case <-r.Feed.Acked():
		case <-deadline:
			late = true
		case <-ctx.Done():
		}
	}
}

// decideFailover offers the role to the target, gives up, or does nothing yet. It runs within a cut.
func (r *Repl) decideFailover(ctx context.Context, f failoverRequest, late bool) (finish func()) {
	target, ready := r.Feed.ServerInSync(f.target)
	switch {
	case ctx.Err() != nil, !ready && !late:
		return nil
	case ready:
		r.slog.Info("Failover target is ready, failing over", "target", targetName(target))
	case f.force:
		r.slog.Info("Failover to " + targetName(target) + " time out exceeded, failing over.")
	default:
		return r.abortFailover("Replica never caught up before timeout")
	}
	r.cancelFailover()
	return r.followInCut(target, follow.Order{})
}

// abortFailover ends the failover; this node remains the primary. It runs within a cut. Call finish once
// the locks are released.
func (r *Repl) abortFailover(why string) (finish func()) {
	r.slog.Info("Aborting failover", "reason", why)
	r.cancelFailover()
	if r.Role().Failover == role.AwaitingTarget {
		r.role.EndFailover()
		return func() {}
	}
	finish, err := r.promoteInCut(role.Settled)
	if err != nil { // no load begins before the target has accepted
		panic("repl: abort a failover: " + err.Error())
	}
	return finish
}

// failoverRejected is called by the follower's goroutine when the target has refused. The
// promotion will wait for that goroutine.
func (r *Repl) failoverRejected(f *follow.Follower) {
	f.Cancel()
	r.wg.Go(func() {
		r.changeInCut(func() (finish func()) {
			if !f.Current() {
				return nil
			}
			return r.abortFailover("Failover target rejected psync request")
		})
	})
}

// takeOver answers the PSYNC of a primary that hands its role to us, and reports whether
// we took the role.
func (r *Repl) takeOver(c *command.Ctx) bool {
	refusal := ""
	r.changeInCut(func() (finish func()) {
		switch id, _, _, _ := r.log.State(); {
		case !r.IsReplica():
			refusal = "ERR PSYNC FAILOVER can't be sent to a master."
		case !strings.EqualFold(id, string(c.Arg(1))):
			refusal = "ERR PSYNC FAILOVER replid must match my replid."
		case r.node.Cluster != nil:
			refusal = "ERR PSYNC FAILOVER not allowed in cluster mode."
		default:
			var err error
			finish, err = r.promoteInCut(role.Requested)
			if err != nil {
				refusal = promotionRefusal(err)
			}
		}
		return finish
	})
	if refusal != "" {
		c.Error(refusal)
		return false
	}
	r.slog.Info("Failover request received, taking over")
	return true
}
