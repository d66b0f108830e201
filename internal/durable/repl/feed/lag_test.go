package feed

import (
	"strconv"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/command/upkeep"
	"github.com/skeindb/skein/internal/durable/repl/hold"
)

func TestWritersAreSlowedOnlyIfNoSuccessorKeepsUp(t *testing.T) {
	type follower struct {
		percent int64 // of the writers' speed
		kind    string
	}
	const (
		backup, tool, priority0, noFailover = "backup", "tool", "priority 0", "no failover"
		silent                              = "never busy" // as Redis, or a replica behind a slow link
	)
	outrun := follower{percent: 20}
	for name, tt := range map[string]struct {
		followers []follower
		slowed    bool
	}{
		"no replica":                   {nil, false},
		"all are outrun":               {[]follower{outrun, {percent: 50}}, true},
		"one keeps up":                 {[]follower{outrun, {percent: 100}}, false},
		"a slow backup":                {[]follower{{20, backup}}, false},
		"only a backup keeps up":       {[]follower{outrun, {100, backup}}, true},
		"only a tool keeps up":         {[]follower{outrun, {100, tool}}, true},
		"a frozen replica":             {[]follower{{percent: 0}}, false},
		"one is frozen, one outrun":    {[]follower{{percent: 0}, outrun}, true},
		"no replica has a priority":    {[]follower{{20, priority0}}, false},
		"only priority 0 keeps up":     {[]follower{outrun, {100, priority0}}, true},
		"no member may fail over":      {[]follower{{20, noFailover}}, false},
		"only such a member keeps up":  {[]follower{outrun, {100, noFailover}}, true},
		"a slow Redis":                 {[]follower{{20, silent}}, false},
		"Redis keeps up":               {[]follower{outrun, {100, silent}}, false},
		"Redis falls behind like ours": {[]follower{outrun, {20, silent}}, true},
	} {
		r := &Replicas{held: hold.New(nil)}
		var members []Member
		for i, f := range tt.followers {
			p := &peer{r: r, state: peerOnline, ip: "127.0.0.1", port: 7000 + i, observer: f.kind == backup, declines: f.kind == priority0}
			if f.kind == tool {
				p.port = 0
			}
			r.peers = append(r.peers, p)

			members = append(members, Member{ID: strconv.Itoa(i), IP: p.ip, Ports: [2]int{p.port}, Unfit: f.kind == noFailover})
			if f.kind == noFailover {
				r.o.Members = func() []Member { return members }
			}
		}

		now := time.Unix(1000, 0)
		for step := range int64(100) {
			now = now.Add(tickEvery)
			r.lag.stream.Note(100*step, now)
			for i, f := range tt.followers {
				r.peers[i].progress.Report(&r.lag.stream, f.percent*step, f.kind != silent, now)
			}
		}
		if share := r.shareLocked(now); (share != upkeep.Unlimited) != tt.slowed {
			t.Errorf("%s: the share is %v", name, share)
		}
	}
}

func TestWritersWaitForAStandbyOnlyIfNoOtherReplicaCanTakeOver(t *testing.T) {
	r := &Replicas{held: hold.New(nil)}
	r.o.Members = func() []Member {
		return []Member{{ID: "near", Skein: true}, {ID: "standby", Skein: true, Unfit: true, Standby: true}}
	}
	standby := &peer{r: r, state: peerOnline, port: 7002, nodeID: "standby"}
	near := &peer{r: r, state: peerLoading, port: 7001, nodeID: "near"}

	r.peers = []*peer{standby}
	if r.isSpareStandbyLocked(standby) {
		t.Error("the only replica is spare")
	}
	r.peers = append(r.peers, near)
	if r.isSpareStandbyLocked(standby) {
		t.Error("the standby is spare while the other replica loads")
	}
	near.state = peerOnline
	if !r.isSpareStandbyLocked(standby) || r.isSpareStandbyLocked(near) {
		t.Error("not only the standby is spare")
	}
}
