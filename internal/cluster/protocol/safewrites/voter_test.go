package safewrites

import (
	"encoding/binary"
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/protocol/membership"
	"github.com/skeindb/skein/internal/cluster/protocol/parttest"
)

// primariesVote stands for a cluster without a voter list.
type primariesVote struct{ Voters }

func (primariesVote) IsVoter(n *node) bool           { return n.IsPrimary() }
func (primariesVote) Listed() bool                   { return false }
func (primariesVote) Count() int                     { return 2 }
func (primariesVote) Quorum() int                    { return 2 }
func (primariesVote) Abstaining() bool               { return false }
func (primariesVote) SameVoters(*model.Message) bool { return true }

const testLease = 3000

// voterLab has the voter a, and a shard with the primary p and the replicas q and r.
type voterLab struct {
	*parttest.Base
	Parts
}

func newVoterLab(boot *model.NodesConf) *voterLab {
	l := &voterLab{Base: parttest.New("apqr", membership.Neighbours{})}
	l.Env.Cfg.SafeWrites, l.Node('p').SlotCount = true, 1
	l.Replicate('q', 'p')
	l.Replicate('r', 'p')
	l.Init(&l.Env, &l.Out, &l.Members.Table, &l.Members.Links, Neighbours{Voters: primariesVote{}, Recovery: notRecovering{}})
	l.Shard.Load(boot)
	return l
}

// propose sends the voter a set of term 1, whose first member leads. It reports whether the voter
// confirms the set after a durable save.
func (l *voterLab) propose(number uint64, members string) (*model.InSync, bool) {
	leader := l.Node(rune(members[0]))
	set := &model.InSync{Shard: leader.Shard, Term: 1, Leader: leader.ID, Number: number, Settled: true}
	for _, name := range members {
		set.Members = append(set.Members, model.Member{ID: parttest.ID(name)})
	}
	payload := model.AppendInSync(binary.BigEndian.AppendUint64(nil, testLease<<model.LeaseShift), set)
	l.Shard.Recv(leader.Out, leader, &model.Message{Module: &model.Module{Kind: model.SafePropose, Payload: payload}})
	out := l.Take()
	return set, out.SyncNow && out.Ready.Send[0].Msg.Confirms()
}

func (l *voterLab) votesFor(name rune) bool {
	return l.Voter.RefuseVote(l.Node(name), l.Node('p')) == ""
}

func TestVoterElectsOnlyMembersAfterTheLease(t *testing.T) {
	running := newVoterLab(nil)
	if _, confirmed := running.propose(1, "pq"); !confirmed {
		t.Fatal("the set is not confirmed")
	}
	var conf model.NodesConf
	running.Shard.Save(&conf)
	for name, l := range map[string]*voterLab{"running": running, "restarted": newVoterLab(&conf)} {
		if l.Env.Now.Mono += testLease - 1; l.votesFor('q') {
			t.Errorf("%s: votes during the lease", name)
		}
		if l.Env.Now.Mono++; !l.votesFor('q') || l.votesFor('r') {
			t.Errorf("%s: votes for the member: %v, for the other replica: %v", name, l.votesFor('q'), l.votesFor('r'))
		}
	}
}

func TestVoterConfirmsNoTermBeforeItsVote(t *testing.T) {
	l := newVoterLab(nil)
	l.propose(1, "pq")
	l.Voter.NoteVote(l.Node('p'), 2)
	if _, confirmed := l.propose(2, "p"); confirmed {
		t.Error("the old leader may remove the replica that is being elected")
	}
}

// A voter adds a shard's primary to a set that lacks it, but no other node, and not during a lease.
func TestOutdatedSet(t *testing.T) {
	l := newVoterLab(nil)
	older, _ := l.propose(1, "qp")
	known, _ := l.propose(2, "q")
	admits := func(name rune, set *model.InSync) bool {
		l.Voter.hearOutdated(l.Node(name), set)
		return l.Shard.records.Of(&set.Shard).Set.Has(parttest.ID(name))
	}
	if admits('p', known) {
		t.Fatal("admitted during a lease")
	}
	l.Env.Now.Mono += testLease
	if admits('p', older) || admits('r', known) {
		t.Fatal("admitted by naming another set, or without slots")
	}
	if !admits('p', known) {
		t.Error("the primary is not admitted")
	}
}
