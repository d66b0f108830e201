package membership_test

import (
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/protocol/membership"
	"github.com/skeindb/skein/internal/cluster/protocol/parttest"
)

// primariesVote stands for a cluster of five shards.
type primariesVote struct {
	membership.Voters
	membership.Slots
}

func (primariesVote) IsVoter(n *membership.Node) bool { return n.IsPrimary() }
func (primariesVote) Quorum() int                     { return 3 }
func (primariesVote) CountSeats()                     {}

func TestFailNeedsRecentReportsOfAMajority(t *testing.T) {
	b := parttest.New("abcder", membership.Neighbours{Voters: primariesVote{}, Slots: primariesVote{}})
	b.Replicate('r', 'a')
	e := b.Node('e')
	e.Flags |= model.FlagPFail
	report := func(from rune) bool {
		b.Members.Gossip.TakeGossip(b.Node(from), &model.Message{Gossip: []model.GossipEntry{{Node: e.ID, Flags: e.Flags}}})
		return e.IsFail()
	}
	for _, from := range "bbr" {
		if report(from) {
			t.Fatal("a repeated report, or that of a replica, has made a majority")
		}
	}
	b.Env.Now.Mono += 2*b.Env.Cfg.NodeTimeout + 1
	if report('c') {
		t.Fatal("an expired report has made a majority")
	}
	if !report('d') {
		t.Fatal("three of five voters are no majority")
	}
	if sent := b.Take().Ready.Send; len(sent) != 5 || sent[0].Msg.Fail != e.ID {
		t.Errorf("sent %v, want FAIL to the five other nodes", sent)
	}
}

func TestDigestFollowsAddresses(t *testing.T) {
	b := parttest.New("abc", membership.Neighbours{})
	b.Env.Cfg.CompactBus = true
	toB := b.Node('b').Out
	b.Members.Links.NotePeer(toB, &model.Message{Features: model.FeatureCompact})
	b.Members.Links.Accept(model.InboundLink(1))
	digestWithCAt := func(ip string) uint64 {
		ping := &model.Message{Type: model.TypePing, Port: 7000, BusPort: 17000}
		b.Members.Admission.Identify(b.Members.Links.Get(model.InboundLink(1)), b.Node('c'), ping, ip)
		b.Members.Gossip.SendGossip(toB, model.TypePong)
		return b.Take().Ready.Send[0].Msg.Digest
	}
	before := digestWithCAt("127.0.0.1")
	if digestWithCAt("127.0.0.2") == before {
		t.Error("a new address leaves the digest as it was")
	}
	if digestWithCAt("127.0.0.1") != before {
		t.Error("the same members have another digest")
	}
}

func TestPerNodeValueEndsWithItsNode(t *testing.T) {
	b := parttest.New("ab", membership.Neighbours{})
	var values membership.PerNode[int]
	old := b.Node('b')
	*values.Of(old) = 1
	b.Members.Admission.Expel(old)
	next := b.Members.Table.Add(parttest.ID('c'), model.FlagPrimary)
	if next.Idx != old.Idx || *values.Of(next) != 0 {
		t.Fatalf("the new node has index %d and value %d, want %d and 0", next.Idx, *values.Of(next), old.Idx)
	}
	*values.Of(next) = 2
	if *values.Of(old) = 3; *values.Of(next) != 2 {
		t.Error("the deleted node has changed the value of the new one")
	}
}
