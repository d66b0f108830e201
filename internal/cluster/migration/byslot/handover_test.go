package byslot

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"
	"testing"
	"time"
)

func TestImportEndsWhenItsDataIsInDoubt(t *testing.T) {
	play(t, func(s *scene, change func()) string {
		i := s.receive(ReceivingSnapshot)
		change()
		s.m.tick()
		return i.i.Message
	}, variants{
		{"no doubt", (*scene).unchanged, ""},
		{"a demotion", (*scene).demote, errFailedOver},
		{"a flush", (*scene).flush, errFlushed},
		{"a replica cannot follow", func(s *scene) { s.unaware = true }, errUnawareJoined},
		{"the source loses a slot", func(s *scene) { s.owners[1] = nodeC }, "no longer owned"},
		{"a command fails", func(s *scene) { s.m.imports[0].ImportFailed("OOM") }, "OOM"},
		{"the AOF cannot be synced", func(s *scene) {
			s.m.o.SyncFile = func(context.Context) error { return syscall.EIO }
			s.m.imports[0].step(msg(MsgEOF))
			s.m.wg.Wait()
		}, "cannot sync"},
	})
}

// gapped is a change log that may have dropped writes before they were read.
type gapped struct {
	Tail
	lost bool
	next []byte
}

func (g gapped) Lost() bool                { return g.lost }
func (g gapped) Lag() int64                { return 0 }
func (g gapped) Next(int64) ([]byte, bool) { return g.next, !g.lost }
func (g gapped) End() int64                { return 0 }

func TestExportEndsWhenItsDataIsInDoubt(t *testing.T) {
	var x *exporter
	play(t, func(s *scene, change func()) string {
		x = s.export(Replicating)
		x.shared.Store(new(Tail(gapped{})))
		change()
		s.m.tick()
		return x.x.Message
	}, variants{
		{"no doubt", (*scene).unchanged, ""},
		{"a demotion", (*scene).demote, errRoleLost},
		{"a flush", (*scene).flush, errFlushed},
		{"the target is demoted", func(s *scene) { s.nodes[nodeA].Primary = false }, "no longer a primary"},
		{"a slot is lost", func(s *scene) { s.owners[1] = nodeC }, errNotOwner},
		{"the ticker finds a gap", func(*scene) { x.shared.Store(new(Tail(gapped{lost: true}))) }, errTooSlow},
		{"a flush just before the pause", func(s *scene) { x.tail = *x.shared.Swap(nil); s.flush(); x.freeze() }, errFlushed},
		{"a database is unsharded", func(*scene) { x.tail = gapped{next: []byte(array("PINDB 1 7") + "\r\n")}; x.pump(-1) }, errPins.Error()},
		{"the sender finds a gap", func(*scene) { x.tail = gapped{lost: true}; x.pump(-1) }, errTooSlow},
	})
}

func TestExportSucceedsOnlyIfTheTargetsShardHasAllSlots(t *testing.T) {
	play(t, func(s *scene, change func()) string {
		x := s.export(FailoverGranted)
		change()
		s.m.tick()
		return fmt.Sprint(x.x.State, ", revoked: ", s.revoked)
	}, variants{
		{"the target has them", func(s *scene) { s.owners = [2]string{nodeA, nodeA} }, "success"},
		{"its successor has", func(s *scene) { s.owners, s.nodes[nodeC].Shard = [2]string{nodeC, nodeC}, nodeA }, "success"},
		{"another shard has", func(s *scene) { s.owners = [2]string{nodeC, nodeC} }, "failed"},
		{"the target has one", func(s *scene) { s.owners[0] = nodeA }, "failed"},
		{"it may claim them too late", func(*scene) { time.Sleep(time.Hour) }, "failed, revoked: true"},
	})
}

func TestSafeHandOverNeedsTheVoters(t *testing.T) {
	all := variants{
		{"they agree", (*scene).unchanged, "failed: false"},
		{"they refuse", func(s *scene) { s.err = errors.New("refused") }, "refused"},
		{"they are silent", func(s *scene) { s.pending = "no majority" }, "no majority"},
	}
	play(t, func(s *scene, change func()) string {
		s.settings.Safe = true
		i := s.receive(ReceivingSnapshot)
		change()
		i.step(msg(MsgEOF))
		s.m.wg.Wait()
		return fmt.Sprint(i.i.Message, ", failed: ", i.i.State == CleaningUp)
	}, all)
	play(t, func(s *scene, change func()) string {
		s.settings.Safe = true
		x := s.export(FailoverGranted)
		change()
		x.give()
		return fmt.Sprint(x.x.Message, ", failed: ", x.x.State == Failed)
	}, append(variants{{"they may have agreed", func(s *scene) { s.err = ErrUnsure }, "failed: false"}}, all...))
}

func TestRestartedSafeTargetKeepsKeysUntilTheOutcomeIsKnown(t *testing.T) {
	play(t, func(s *scene, change func()) string {
		s.settings.Safe, s.coming = true, map[string]Coming{jobN: {Slots: s.slots}}
		s.m.tick()
		change()
		s.m.tick()
		return s.key()
	}, variants{
		{"it is open", (*scene).unchanged, "hidden"},
		{"the slots arrive", (*scene).ownAll, "visible"},
		{"they stay at the source", func(s *scene) { s.coming = nil }, "set aside"},
		{"a demotion during the copy", func(s *scene) { s.coming, s.m.o.BeforeDiscard = nil, func(*Slots) { s.demote() } }, "hidden"},
	})
}

// The primary has told its replica that the import has succeeded, and has died before its claim was heard.
func TestSuccessorCompletesAnUnclaimedImport(t *testing.T) {
	const inherit = "CLUSTER SYNCSLOTS INHERIT"
	play(t, func(s *scene, change func()) string {
		s.track()
		s.m.fromPrimary(&Msg{Kind: MsgTaking, Name: jobN, Left: 1000})
		s.m.fromPrimary(&Msg{Kind: MsgFinish, Name: jobN, State: Success})
		s.m.tickTracked(true)
		s.replies[inherit] = "+" + inheritGranted
		change()
		s.m.tick()
		return fmt.Sprint(s.key(), ", owned: ", s.m.owns(&s.slots))
	}, variants{
		{"the source agrees", (*scene).unchanged, "visible, owned: true"},
		{"after a long election", func(s *scene) {
			s.m.o.LinkDown = func() bool { return true }
			time.Sleep(time.Hour)
			s.m.tickTracked(true)
		}, "visible, owned: true"},
		{"the source keeps the slots", func(s *scene) { s.replies[inherit] = "+" + inheritNever }, "set aside, owned: false"},
		{"they have two owners", func(s *scene) { s.owners[1] = nodeC }, "set aside, owned: false"},
		{"keys arrive one by one", func(s *scene) { s.importing = true }, "visible, owned: false"},
		{"a later import runs", func(s *scene) { s.receive(ReceivingSnapshot) }, "visible, owned: false"},
		{"a flush", (*scene).flush, "deleted, owned: false"},
	})
}

// A Redis primary claims slots without telling its replicas, and the source then deletes its keys.
func TestSuccessorKeepsWhatARedisHasClaimed(t *testing.T) {
	play(t, func(s *scene, change func()) string {
		s.m.track(Job{Name: jobN, Task: jobN, Import: true, Slots: s.slots}, nodeA)
		change()
		s.m.tick()
		return s.key()
	}, variants{
		{"no claim", (*scene).unchanged, "set aside"},
		{"a claim", func(s *scene) { s.owners, s.nodes[nodeC].Shard = [2]string{nodeC, nodeC}, nodeB }, "visible"},
		{"another shard's claim", func(s *scene) { s.owners = [2]string{nodeC, nodeC} }, "set aside"},
	})
}

// After NEVER the source serves writes again, or the target's successor deletes its keys.
func TestNeverIsAnsweredOnlyIfItStaysTrue(t *testing.T) {
	play(t, func(s *scene, change func()) string {
		i := s.receive(FailoverGranted)
		change()
		return fmt.Sprint(s.m.answerProbe(&Msg{Name: jobN, Slots: s.slots}), ", given up: ", i.i.State == CleaningUp)
	}, variants{
		{"before the claim", (*scene).unchanged, probeNever + ", given up: true"},
		{"during the claim", func(s *scene) { s.m.imports[0].i.taking = true }, probeWait + ", given up: false"},
		{"after the claim", (*scene).ownAll, probeTaken},
		{"beside another job", func(s *scene) { s.m.imports[0].name = nodeC }, probeNever + ", given up: false"},
	})
	play(t, func(s *scene, change func()) string {
		s.ownAll()
		change()
		return s.m.answerSuccessor(&Msg{Name: jobN, Source: nodeA, Slots: s.slots})
	}, variants{
		{"the source has outbid any claim", (*scene).unchanged, inheritNever},
		{"it cannot yet", func(s *scene) { s.cannotOutbid = true }, probeWait},
	})
}

func TestTaskIsNotRepeatedInVain(t *testing.T) {
	play(t, func(s *scene, change func()) string {
		s.m.o.Dial = func(context.Context, string, string) (net.Conn, error) {
			change()
			return nil, syscall.ECONNREFUSED
		}
		task := s.m.newTaskLocked(jobN, true, &s.slots, nodeA, nodeB)
		defer time.AfterFunc(5*retryEvery, s.m.stop).Stop()
		s.m.runImport(task)
		return task.lastError
	}, variants{
		{"a demotion", (*scene).demote, byDemotion},
		{"a flush", (*scene).flush, "due to flush"},
		{"the slots have arrived", (*scene).ownAll, "owned by myself"},
		{"they have two owners", func(s *scene) { s.owners[1] = nodeC }, "different source"},
	})
}
