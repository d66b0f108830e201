package owner

import (
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/proxy/link"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/acl"
	"github.com/skeindb/skein/internal/command/clientinfo"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/outage"
	"github.com/skeindb/skein/internal/command/tracking"
)

const (
	errNoAuth = "NOAUTH Authentication required."
	// maxGroupReplies is the size from which the rest of a group is skipped.
	maxGroupReplies = 4 << 20
)

// owner is the engine.Dispatcher at the far end of a link.
type owner struct {
	*Node
	s        *engine.Session
	user     string
	standing acl.Standing
	forward  *command.Spec
	self     bool // the link comes from this node
	current  bool // see link.FlagCurrent
	ended    atomic.Bool
	fence    *link.Fence // nil unless HELLO names a holder
	takes    atomic.Bool // the present call has the treatment Withdrawable
	callers  link.Callers
	commands int // that the present caller has left

	receipts int64 // the number of the last one
	mark     []byte

	// The present group.
	left    int
	asking  bool
	began   int64      // Batch.Replied at its start
	refusal link.Reply // for its next command; nil until one is declined
	inMulti bool       // the refusal is repeated up to EXEC
}

func (o *owner) OneShard() bool                     { return o.Port.OneShard() }
func (o *owner) RefuseSwap() string                 { return o.Port.RefuseSwap() }
func (o *owner) KeepAlive()                         {}
func (o *owner) OnDatabase(spec *command.Spec) bool { return o.Port.OnDatabase(spec) }
func (o *owner) Interrupt(string) bool              { return false }

// Dispatch implements engine.Dispatcher.
func (o *owner) Dispatch(b engine.Batch) (i int) {
	for i < b.Len() && !b.Stopped() {
		spec, argv := b.Command(i)
		if o.left == 0 {
			o.asking, o.began, o.refusal = false, b.Replied(), nil
			controls := spec == o.forward && o.control(argv)
			if controls {
				i++
				continue
			}
		}
		if o.commands == 0 {
			o.nextCaller(b)
			if b.Stopped() {
				break
			}
		}
		if o.refusal == nil && b.Replied()-o.began > maxGroupReplies && !o.s.Client.InMulti() {
			o.decline(b, i, outage.CodeSkipped.With(""))
		}
		next := i
		if o.refusal == nil {
			next = o.run(b, i)
		}
		if o.refusal != nil {
			spec, _ = b.Command(next)
			o.s.Answer(spec, o.refusal)
			o.inMulti = o.inMulti && (spec == nil || spec.Proxy != command.CommitsMulti)
			if !o.inMulti {
				o.refusal = link.Decline(outage.CodeSkipped.With(""))
			}
			next++
		}
		o.left, o.commands, i = max(0, o.left-(next-i)), max(0, o.commands-(next-i)), next
	}
	return i
}

// control reports whether a CLUSTER FORWARD is about the link itself, and runs it. These bypass the engine, so no lock
// or pause delays a renewal.
func (o *owner) control(argv [][]byte) bool {
	switch {
	case len(argv) < 4:
		return false
	case string(argv[2]) == "CALLERS":
		o.callers.Take(argv, o.fence)
		o.commands = 0
	case len(argv) == 5 && command.Word(argv[2], "group"):
		n, _ := command.ParseInt(argv[3])
		o.left, o.asking = int(max(n, 0)), strings.Contains(string(argv[4]), link.FlagAsking)
		if strings.Contains(string(argv[4]), link.FlagWait) {
			o.s.SetLogOffset(o.LogOffset())
		}
	case string(argv[2]) == "RENEW":
		lapsed, ok := o.fence.Renew(argv)
		if lapsed {
			o.Links.Go(o.Engine.ServeReturned)
		}
		if ok {
			o.s.Answer(o.forward, resp.AppendHeader(nil, resp.Integer, int64(o.Links.Now())))
		}
		return ok
	default:
		return false
	}
	return true
}

// nextCaller turns to the client of the next commands.
func (o *owner) nextCaller(b engine.Batch) {
	c := &o.callers
	commands, ok := c.Next()
	if !ok {
		return
	}
	o.commands = commands
	if takes := c.Wants(link.Withdrawable); takes != o.takes.Load() {
		o.takes.Store(takes)
	}
	var cache *tracking.Client
	if c.Wants(link.Tracked) {
		cache = o.standIns.find(c.From().ID())
	}
	b.ActFor(cache, c.Wants(link.Remembered), c.Wants(link.Retried))
}

// run runs commands from i on, and returns the index of the next. If that is declined, it sets o.refusal.
func (o *owner) run(b engine.Batch, i int) (next int) {
	spec, argv := b.Command(i)
	end := i + 1
	switch {
	case spec == nil:
	case o.ended.Load():
		o.decline(b, i, outage.CodeEnded.With("the login between the nodes has ended"))
		return i
	case !o.admits(spec, argv):
		o.decline(b, i, outage.Refusal{Code: outage.CodeNoAuth, Text: errNoAuth})
		return i
	case spec == o.forward:
		b.Run(i)
		return end
	case o.asking && spec.Proxy == command.Watches: // the transaction's other keys may not be here yet
		o.decline(b, i, outage.CodeTryAgain.With(""))
		return i
	case o.callers.Wants(link.NeedsScripts) && spec.Proxy == command.ScriptByHash && spec.ArityOK(len(argv)) && spec.Program(argv) == nil:
		o.decline(b, i, outage.CodeNoScript.With(""))
		return i
	case spec.HasKeys() && spec.Flags&command.NoMandatoryKeys == 0:
		for ; end < b.Len() && (o.left == 0 || end < i+o.left) && (o.commands == 0 || end < i+o.commands) && !o.callers.Wants(link.NeedsScripts); end++ {
			if _, ok := b.OnlyKey(end); !ok {
				break
			}
		}
	case o.Engine.View().Replica && !o.Port.OnAnyNode(spec):
		o.decline(b, i, outage.CodeReadOnly.With(""))
		return i
	case spec.Proxy == command.BeginsMulti && !o.s.Permits(spec, argv): // its commands would run one by one
		o.refusal, o.inMulti = resp.AppendError(nil, "NOPERM User "+o.user+" has no permissions to run the 'multi' command"), true
		return i
	}
	next, why := b.Try(i, end, o.asking)
	if why.Code != outage.CodeNone {
		o.decline(b, next, o.withNodeID(why))
	}
	return next
}

func (o *owner) decline(b engine.Batch, i int, why outage.Refusal) {
	spec, _ := b.Command(i)
	o.refusal = link.Decline(why)
	o.inMulti = o.s.Client.InMulti() || (spec != nil && spec.Proxy == command.BeginsMulti)
	b.Discard()
}

// withNodeID replaces the address in a redirection, which is meant for clients, with a node ID.
func (o *owner) withNodeID(why outage.Refusal) outage.Refusal {
	if why.Rule().To != outage.ToNamedNode {
		return why
	}
	v := o.View()
	slot, _ := strconv.Atoi(strings.Fields(why.Text)[1])
	to := v.Owner(slot)
	if why.Code == outage.CodeAsk && to == v.Myself() {
		to = v.MigratingTo(slot)
		if to == nil {
			to = v.DividedWith(slot)
		}
	}
	if to == nil {
		return why.Code.With("")
	}
	return why.Code.With(to.ID.String())
}

// Origin implements engine.Dispatcher.
func (o *owner) Origin() (id int64, addr, name string) { return o.callers.From().Origin() }

// Mark implements clients.Receipts.
func (o *owner) Mark() []byte {
	o.mark = link.AppendHeld(o.mark[:0], o.receipts+1)
	return o.mark
}

// Queued implements clients.Receipts.
func (o *owner) Queued() {
	o.receipts++
	receipt := link.AppendDelivered(nil, o.receipts)
	o.Links.Go(func() {
		o.Courier.Await(false)
		o.s.Client.Conn().Push(receipt)
	})
}

// admits reports whether the link's client may use this node. It may always withdraw a blocked command.
func (o *owner) admits(spec *command.Spec, argv [][]byte) bool {
	return acl.Admits(o.s.Client.Account(), o.standing) || (spec == o.forward && len(argv) > 2 && command.Word(argv[2], "unblock"))
}

// Lists implements engine.Dispatcher.
func (o *owner) Lists(other engine.Dispatcher) bool { return o.Port.Lists(other, o.self) }

// Describe implements engine.Dispatcher.
func (o *owner) Describe(*clientinfo.Info, bool) {}

// Dismiss implements engine.Dispatcher. The link declines all commands for a while, so that the other node
// learns exactly which have run.
func (o *owner) Dismiss() {
	o.ended.Store(true)
	if !o.current {
		o.s.Client.Kill()
		return
	}
	go o.s.DeclineBlocked(command.ErrUnblockedRole)
	time.AfterFunc(link.EndedTime, o.s.Client.Kill)
}
