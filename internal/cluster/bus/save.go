package bus

import (
	"fmt"
	"time"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/nodesconf"
	"github.com/skeindb/skein/internal/cluster/protocol"
)

// While nodes.conf cannot be saved the node goes on: it serves, and sends and receives
// everything but votes. But it must not promise or claim anything that it would have
// forgotten after its next start:
//
//	votes, requests for votes     are not sent; elections go on without them
//	confirmations of in-sync sets are not sent either
//	a new epoch, slot or id       nothing is sent and no tick is counted until it is saved, so
//	                              the node stops serving as one that is cut off
//	CLUSTER commands that change  are refused from the first failure on, so that they
//	                              do not lead there; the one that meets the first failure gets
//	                              an error, and takes effect when the file can be saved
//
// The file is replaced within the space that it already has (disk.Lock.Replace), so a full
// disk alone causes none of this.

// savePeriod is the time between two attempts to save nodes.conf.
const savePeriod = time.Second

// save replaces nodes.conf. After a crash of the machine there is either the old file or
// the new one, complete and with every vote that was ever sent; with sync it is surely the
// new one. saved is false if that failed. err is set if nothing that depends on it may
// happen.
func (b *Bus) save(c *model.NodesConf, sync, claim bool) (saved bool, err error) {
	text := nodesconf.Encode(c)
	err = b.write(text, sync)
	if err == nil || !claim {
		return err == nil, nil
	}
	if !b.running.Load() {
		return false, err // the node does not start
	}
	b.opt.Log.Warn("This node has new slots or a new epoch, but the cluster configuration cannot be saved. The node sends no cluster messages until the file is saved", "err", err)
	block := b.blocked.Load()
	block.cause, block.status = err, map[model.NodeID]model.NodeStatus{}
	v := b.view.Load()
	for i, status := range b.m.NodeStatus(b.now(), v) {
		block.status[v.Nodes[i].ID] = status
	}
	close(block.begun)
	defer b.blocked.Store(newSaveBlock())
	again := time.NewTicker(savePeriod / 10)
	defer again.Stop()
	for err != nil {
		select {
		case <-b.closing:
			return false, err
		case <-again.C:
			err = b.write(text, sync)
		}
	}
	return true, nil
}

// saveBlock is one period in which the driver does nothing but try to save a claim.
type saveBlock struct {
	begun  chan struct{} // closed when the other fields are set
	cause  error
	status map[model.NodeID]model.NodeStatus // which does not change during the period
}

func newSaveBlock() *saveBlock { return &saveBlock{begun: make(chan struct{})} }

// reply returns the error for clients, nil if the period has not begun.
func (s *saveBlock) reply() error {
	select {
	case <-s.begun:
		return unsavedError(s.cause)
	default:
		return nil
	}
}

func unsavedError(cause error) error {
	return model.AdminError("ERR the cluster configuration cannot be saved: " + cause.Error())
}

// write replaces nodes.conf with text and records whether it could.
func (b *Bus) write(text []byte, sync bool) error {
	b.triedAt = time.Now()
	sync = sync || b.owed.Load()
	err := b.lock.Replace(b.opt.FS, text, sync)
	b.owed.Store(sync && err != nil)
	b.took = time.Since(b.triedAt)
	if err == nil {
		b.onDisk = sum(text)
		b.notes.clear()
		if b.unsaved.Swap(nil) != nil {
			b.opt.Log.Info("The cluster configuration can be saved again")
		}
		return nil
	}
	err = fmt.Errorf("bus: save %s: %w", b.opt.Path, err)
	if b.unsaved.Swap(&err) == nil {
		b.opt.Log.Warn("The cluster configuration cannot be saved. The node keeps running, but does not vote or take over from a primary until the file is saved", "err", err)
	}
	return err
}

// Saved reports whether nodes.conf has everything that had to be durable.
func (b *Bus) Saved() bool { return !b.owed.Load() }

// KeepSlots makes what this node knows of open slots durable before a key of one moves. It
// is not done at each change, because redis-cli opens and closes thousands of empty slots
// one after another. The caller may hold slot locks.
func (b *Bus) KeepSlots() {
	if b.later.Load() {
		b.call(untilSaved, func(m *protocol.Machine, now model.Times) { m.Admin(now, model.SaveConfig{}) })
	}
}

// saveAgain asks for postponed changes to be saved, and for another attempt if the last one
// failed. The driver does nothing else while it saves, so on a slow disk this may take only
// a tenth of its time.
func (b *Bus) saveAgain() {
	pause := savePeriod
	if b.unsaved.Load() == nil {
		pause = min(10*b.took, savePeriod)
	}
	if (b.later.Load() || b.unsaved.Load() != nil) && time.Since(b.triedAt) >= pause {
		b.m.Admin(b.now(), model.SaveConfig{})
	}
}

// mayChange returns the error for a command that changes the cluster while changes cannot
// be saved.
func (b *Bus) mayChange(cmd model.Command) error {
	_, question := cmd.(model.CountFailureReports)
	if err := b.unsaved.Load(); err != nil && !question {
		return unsavedError(*err)
	}
	return nil
}
