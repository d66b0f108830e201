package quorum

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/protocol/membership"
	"github.com/skeindb/skein/internal/cluster/protocol/parttest"
)

// voter is one node with package quorum alone. It stands in for the neighbours that a change needs.
type voter struct {
	*parttest.Base
	Gossip
	Slots
	Host
	parts Parts
}

func (*voter) SendGossip(*link, model.Type)     {}
func (*voter) CountSeats()                      {}
func (*voter) CancelElection()                  {}
func (*voter) Ensure()                          {}
func (*voter) OtherCluster(*model.Message) bool { return false }
func (*voter) Reoffer()                         {}
func (*voter) TakePromises(model.Promises)      {}
func (v *voter) Promises() model.Promises {
	return model.Promises{LastVote: v.Members.Table.LastVoteEpoch}
}

func ids(names string) (list []model.NodeID) {
	for _, name := range names {
		list = append(list, parttest.ID(name))
	}
	return list
}

const firstVersion = 1 << model.VersionShift

func newVoter(names string) *voter {
	v := &voter{Base: parttest.New(names, membership.Neighbours{})}
	v.parts.Init(&v.Env, &v.Out, &v.Members.Table, &v.Members.Links, Neighbours{Gossip: v, Identity: v, Leader: v, Voter: v, Slots: v, Host: v})
	v.parts.Voters.Load(model.VoterState{Set: model.VoterSet{Version: firstVersion, List: ids("abc")}})
	return v
}

// Three voters each propose another list, while messages are lost, repeated and reordered. All that
// install a list install the same one, and learn of a vote that a majority has given before.
func TestRivalProposalsChooseOneSet(t *testing.T) {
	type delivery struct {
		to  *voter
		msg *model.Message
	}
	decided := 0
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 0))
		voters := []*voter{newVoter("abc"), newVoter("bac"), newVoter("cab")}
		voters[0].Members.Table.LastVoteEpoch, voters[1].Members.Table.LastVoteEpoch = 9, 9
		var inFlight []delivery
		var chosen []model.NodeID
		for range 100 {
			i := r.IntN(3)
			v := voters[i]
			if len(inFlight) > 0 && r.IntN(8) > 0 {
				k := r.IntN(len(inFlight))
				d := inFlight[k]
				if r.IntN(10) > 0 {
					inFlight = slices.Delete(inFlight, k, k+1)
				}
				if v = d.to; r.IntN(5) > 0 {
					v.parts.Voters.Recv(v.Members.Table.Get(&d.msg.Sender), d.msg)
				}
			} else if v.parts.Voters.State().Set.Version == firstVersion {
				v.parts.Voters.beginChange(ids("abc" + "xyz"[i:i+1]))
			}
			set, out := v.parts.Voters.State().Set, v.Take()
			for _, e := range out.Ready.Send {
				if !out.SyncNow {
					t.Fatalf("seed %d: message %d is sent without a durable save", seed, e.Msg.Module.Kind)
				}
				e.Msg.Features, e.Msg.VoterVersion = model.FeatureVoters, set.Version
				inFlight = append(inFlight, delivery{voters[v.Members.Links.Get(e.Link).Node.ID[0]-'a'], e.Msg})
			}
			if set.Version == firstVersion {
				continue
			}
			if chosen == nil {
				chosen = set.List
				decided++
			}
			if last := v.Members.Table.LastVoteEpoch; !slices.Equal(set.List, chosen) || last != 9 {
				t.Fatalf("seed %d: a node has %v and last vote %d, want %v and 9", seed, set.List, last, chosen)
			}
		}
	}
	if decided < 200 {
		t.Errorf("only %d of 300 runs chose a set", decided)
	}
}

func TestMajorityCountsListedVoters(t *testing.T) {
	for suspects, want := range map[string]bool{"": true, "bde": true, "bc": false} {
		v := newVoter("abcde")
		for _, name := range suspects {
			v.Node(name).Flags |= model.FlagPFail
		}
		if got := v.parts.Majority.Reached(); got != want {
			t.Errorf("without %q: majority reached = %v", suspects, got)
		}
	}
}
