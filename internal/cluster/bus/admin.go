package bus

import (
	"errors"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/protocol"
)

// ErrStopping says that the node is stopping or has stopped: the command may or may not
// have been carried out.
var ErrStopping = errors.New("ERR the node is shutting down")

// ErrPostponed ends the error of a command that has met the first failure to save nodes.conf.
const ErrPostponed = model.AdminError("The command takes effect when the file can be saved")

// Admin carries out a command of the machine and waits until it has taken effect. The
// caller must hold no slot locks.
func (b *Bus) Admin(cmd model.Command) (model.AdminReply, error) {
	return b.adminUntil(untilInForce, cmd)
}

// AdminFor is Admin for a client's command. If mayBlock is false, the caller may hold slot locks, as a
// transaction does, and AdminFor waits only until the change is saved.
func (b *Bus) AdminFor(cmd model.Command, mayBlock bool) (model.AdminReply, error) {
	if mayBlock {
		return b.Admin(cmd)
	}
	return b.adminUntil(untilSaved, cmd)
}

func (b *Bus) adminUntil(until stage, cmd model.Command) (model.AdminReply, error) {
	if err := b.mayChange(cmd); err != nil {
		return model.AdminReply{}, err
	}
	var reply model.AdminReply
	var refusal error
	err := b.callForClient(until, func(m *protocol.Machine, now model.Times) {
		if _, promotes := cmd.(model.Failover); promotes { // before its first tick, the machine takes an empty replica for complete
			m.Step(now, b.local())
		}
		reply, refusal = m.Admin(now, cmd)
	})
	if err != nil {
		return model.AdminReply{}, err
	}
	return reply, refusal
}

// Running reports whether Start has succeeded, so that the driver takes commands.
func (b *Bus) Running() bool { return b.running.Load() }

// AwaitView waits until View shows everything that the machine has decided so far. The caller must
// hold no slot locks.
func (b *Bus) AwaitView() error {
	return b.callForClient(untilShown, func(*protocol.Machine, model.Times) {})
}

// AwaitInForce is like AwaitView, and also waits until no running command uses an earlier view.
func (b *Bus) AwaitInForce() error {
	return b.callForClient(untilInForce, func(*protocol.Machine, model.Times) {})
}
