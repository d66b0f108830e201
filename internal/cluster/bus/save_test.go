package bus

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/skeindb/skein/internal/base/disk/disktest"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/protocol"
	"github.com/skeindb/skein/internal/testkit/fakepeer"
)

// fullDisk starts a node with slots whose file system is then full, and the forged
// nodes that it knows: another primary and the replica of it that asks for votes.
func fullDisk(t *testing.T, edits ...func(*model.Settings)) (n *node, g *disktest.FS, b, r *fakepeer.Peer) {
	g = disktest.New()
	n = newNodeWith(t, func(o *Options) {
		g.Mkdir(filepath.Dir(o.Path))
		o.FS = g
		tuned(o, func(s *model.Settings) { s.NodeTimeout = 15000 })
		for _, edit := range edits {
			tuned(o, edit)
		}
	})
	n.is("CLUSTER ADDSLOTSRANGE 0 4095", "+OK\r\n")
	b = fakepeer.Primary(t, "b", 2, quarter(1))
	r = fakepeer.Replica(t, "r", b)
	fakepeer.Meet(n.port, b, r)
	g.Fail(func(op, _ string) error {
		if op == "write" {
			return syscall.ENOSPC
		}
		return nil
	})
	return n, g, b, r
}

// A node whose nodes.conf cannot be saved answers its peers and refuses commands that
// change the cluster; it gives no vote, and with room again it does.
func TestFullDiskWithholdsVotes(t *testing.T) {
	n, g, _, r := fullDisk(t)
	ask := func(epoch uint64) {
		m := r.Request(epoch)
		m.MFlags |= model.MFlagForceAck
		r.Send(m)
	}
	mark := r.Mark()
	ask(11)
	until(t, "the failure to save", func() string { return unsaved(n, syscall.ENOSPC) })
	wantStatus := func(status string) {
		t.Helper()
		if info := n.InfoText(); !strings.Contains(info, "cluster_config_save_status:"+status+"\r\n") {
			t.Errorf("CLUSTER INFO lacks the save status %s:\n%s", status, info)
		}
	}
	wantStatus("err")
	r.Ping()
	if got := r.Count(mark, model.TypeAuthAck); got != 0 {
		t.Errorf("%d votes from a full disk", got)
	}
	if _, err := n.Admin(model.BumpEpoch{}); err == nil {
		t.Error("a new epoch was taken that cannot be saved")
	}
	g.Fail(nil)
	until(t, "the next save", func() string {
		if err := n.unsaved.Load(); err != nil {
			return (*err).Error()
		}
		return ""
	})
	wantStatus("ok")
	ask(12)
	r.AwaitType(mark, model.TypeAuthAck)
}

// A claim of the node that cannot be saved is told to nobody until it is.
func TestFullDiskWithholdsClaims(t *testing.T) {
	n, g, b, _ := fullDisk(t)
	epoch := n.View().CurrentEpoch
	done := make(chan error, 1)
	mark := b.Mark()
	go func() { // as a command that came before the first failure
		n.call(untilInForce, func(m *protocol.Machine, now model.Times) { m.Admin(now, model.BumpEpoch{}) })
		done <- nil
	}()
	until(t, "the failure to save", func() string { return unsaved(n, syscall.ENOSPC) })
	for _, m := range b.Since(mark) {
		if m.Msg.ConfigEpoch > epoch {
			t.Errorf("a message tells of the epoch %d", m.Msg.ConfigEpoch)
		}
	}
	select {
	case <-done:
		t.Error("the claim was reported as done")
	default:
	}
	g.Fail(nil)
	<-done
	if n.unsaved.Load() != nil || n.View().Myself().ConfigEpoch <= epoch {
		t.Errorf("epoch %d after the disk had room, was %d", n.View().Myself().ConfigEpoch, epoch)
	}
}

// The command whose claim meets the first failure is answered, and so are questions after it.
func TestFullDiskAnswersClaims(t *testing.T) {
	n, g, _, _ := fullDisk(t)
	defer g.Fail(nil)
	epoch := n.View().CurrentEpoch
	answer := make(chan error, 1)
	go func() {
		_, err := n.Admin(model.BumpEpoch{})
		if _, status := n.Status(); !slices.ContainsFunc(status, func(s model.NodeStatus) bool { return s.PongReceived != 0 }) {
			t.Error("CLUSTER NODES shows no time of a PONG")
		}
		answer <- err
	}()
	until(t, "the answers", func() string {
		if len(answer) == 0 {
			return "none"
		}
		return ""
	})
	if err := <-answer; err == nil || !strings.Contains(err.Error(), "takes effect when the file can be saved") {
		t.Errorf("BUMPEPOCH answered %v", err)
	}
	if got := n.client().do("CLUSTER LINKS"); !strings.HasPrefix(got, "-ERR the cluster configuration cannot be saved") {
		t.Errorf("CLUSTER LINKS answered %q", got)
	}
	g.Fail(nil)
	until(t, "the new epoch", func() string {
		if n.View().Myself().ConfigEpoch <= epoch {
			return "not shown"
		}
		return ""
	})
	n.is("CLUSTER ADDSLOTS 16000", "+OK\r\n")
}

// CONFIG SET and a shutdown call Reconfigure, and must not wait for a disk that stays broken.
func TestFullDiskPostponesNewSettings(t *testing.T) {
	var timeout atomic.Int64
	timeout.Store(15000)
	n, g, _, _ := fullDisk(t, func(s *model.Settings) { s.NodeTimeout = model.Millis(timeout.Load()) })
	defer g.Fail(nil)
	if _, err := n.Admin(model.BumpEpoch{}); !errors.Is(err, ErrPostponed) {
		t.Fatalf("BUMPEPOCH answered %v", err)
	}
	for range cap(n.events) - len(n.events) { // as the links do while the driver takes nothing
		select {
		case n.events <- event{in: model.Wake{}}:
		default:
		}
	}
	timeout.Store(20000)
	saved := make(chan bool, 1)
	go func() { saved <- n.Reconfigure() }()
	until(t, "the end of Reconfigure", func() string {
		if len(saved) == 0 {
			return "it waits"
		}
		return ""
	})
	if <-saved {
		t.Error("the settings were reported as saved")
	}
	g.Fail(nil)
	until(t, "the new setting", func() (wrong string) {
		n.call(untilRun, func(m *protocol.Machine, _ model.Times) {
			if m.Settings().NodeTimeout != 20000 {
				wrong = "the node timeout is the old one"
			}
		})
		return wrong
	})
}
