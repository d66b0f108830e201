package health

import (
	"fmt"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/client"
)

// id makes a node id of one letter.
func id(c string) string { return strings.Repeat(c, 40) }

// table is CLUSTER NODES of node a in a cluster of three shards, b's replica is e; more is
// put in the place of words.
func table(replace ...string) string {
	return strings.NewReplacer(replace...).Replace(
		id("a") + " :7000@17000 myself,master - 0 0 1 connected 0-5460\n" +
			id("b") + " 10.0.0.2:7000@17000,host-b,,shard-id=x master - 0 1 2 connected 5461-10922\n" +
			id("c") + " 10.0.0.3:7000@17000 master - 0 1 3 connected 10923-16383\n" +
			id("d") + " 10.0.0.4:7000@17000 slave " + id("a") + " 0 1 1 connected\n" +
			id("e") + " 10.0.0.5:7000@17000 slave " + id("b") + " 0 1 2 connected\n" +
			id("f") + " 10.0.0.6:7000@17000 slave " + id("c") + " 0 1 3 connected\n")
}

func sources(table string, down ...string) map[string]*source {
	at := map[string]*source{}
	for i := range 6 {
		addr := fmt.Sprintf("10.0.0.%d:7000", i+1)
		s := &source{addr: addr, info: map[string]string{"redis_version": "7.2.4", "role": "master", "instantaneous_ops_per_sec": "10", "master_repl_offset": "500"}}
		if i >= 3 {
			s.info["role"], s.info["master_link_status"], s.info["slave_repl_offset"] = "slave", "up", "480"
		}
		at[addr] = s
	}
	at["10.0.0.1:7000"].table, _ = client.ParseTable(table)
	for _, addr := range down {
		for i, n := range at["10.0.0.1:7000"].table {
			at["10.0.0.1:7000"].table[i].Connected = n.Connected && n.Addr != addr
		}
		at[addr].err, at[addr].table = "connection refused", nil
	}
	return at
}

// What is said of a cluster, with the worst first.
func TestVerdict(t *testing.T) {
	refusing := sources(table())
	refusing["10.0.0.2:7000"].refuses = "a replica has newer data"
	cutOff := sources(table())
	cutOff["10.0.0.2:7000"].err, cutOff["10.0.0.5:7000"].err = "connection refused", "connection refused"
	for _, tt := range []struct {
		name, level, verdict string
		at                   map[string]*source
	}{
		{"healthy", OK, "Healthy: 3 shards, 6 nodes, 30 operations per second.", sources(table())},
		{"replica down", Warning, "Replica 10.0.0.5:7000 is down. 1 more problem found.", sources(table(), "10.0.0.5:7000")},
		{"primary down", Alarm, "Primary 10.0.0.2:7000 is down. Replica 10.0.0.5:7000 is expected to take over.", sources(table(), "10.0.0.2:7000")},
		{"shard down", Alarm, "Primary 10.0.0.2:7000 is down and has no running replica. No node serves slots 5461-10922. 1 more problem found.", sources(table("2 connected 5461", "2 disconnected 5461"), "10.0.0.2:7000", "10.0.0.5:7000")},
		{"only we cannot reach a shard", Alarm, "Primary 10.0.0.2:7000 cannot be reached, but the cluster has not marked it as failed: connection refused. 1 more problem found.", cutOff},
		{"a primary refuses", Alarm, "Primary 10.0.0.2:7000 refuses clients with CLUSTERDOWN: a replica has newer data.", refusing},
		{"free slots", Alarm, "No node owns slots 10923-11000, 12000-16383.", sources(table("10923-16383", "11001-11999"))},
		{"all down", Alarm, "No node answers: connection refused.", sources("", "10.0.0.1:7000", "10.0.0.2:7000", "10.0.0.3:7000", "10.0.0.4:7000", "10.0.0.5:7000", "10.0.0.6:7000")},
	} {
		t.Run(tt.name, func(t *testing.T) {
			asked := map[string]bool{}
			for addr := range tt.at {
				asked[addr] = true
			}
			p := &Picture{}
			if missing := p.build(tt.at, asked); len(missing) > 0 {
				t.Errorf("asks for %v", missing)
			}
			p.judge("")
			if p.Level != tt.level || p.Verdict != tt.verdict {
				t.Errorf("%s: %s\nwant %s: %s", p.Level, p.Verdict, tt.level, tt.verdict)
			}
		})
	}
}

// Roles, shards, slots under way and lags come from the table and INFO.
func TestPicture(t *testing.T) {
	at := sources(table("0-5460", "0-5460 [93->-"+id("b")+"] [5461-<-"+id("c")+"]"))
	delete(at, "10.0.0.6:7000")
	asked := map[string]bool{}
	for addr := range at {
		asked[addr] = true
	}
	p := &Picture{}
	if missing := p.build(at, asked); fmt.Sprint(missing) != "[10.0.0.6:7000]" {
		t.Errorf("asks for %v, want the one that is missing", missing)
	}
	var got []string
	for _, s := range p.Shards {
		line := fmt.Sprint(p.Nodes[s.Primary].Addr, s.Slots, s.Count)
		for _, r := range s.Replicas {
			line += fmt.Sprintf(" %s-%d", p.Nodes[r].Addr, p.Nodes[r].Lag)
		}
		got = append(got, line)
	}
	want := "10.0.0.1:7000[[0 5460]] 5461 10.0.0.4:7000-20\n10.0.0.2:7000[[5461 10922]] 5462 10.0.0.5:7000-20\n10.0.0.3:7000[[10923 16383]] 5461 10.0.0.6:7000-0"
	if strings.Join(got, "\n") != want {
		t.Errorf("shards\n%s\nwant\n%s", strings.Join(got, "\n"), want)
	}
	if moves := fmt.Sprint(p.Moves); moves != fmt.Sprint([]Move{{93, id("a"), id("b")}, {5461, id("c"), id("a")}}) {
		t.Errorf("moves %s", moves)
	}
}

// A server and its replicas without a cluster, known from either side.
func TestStandalone(t *testing.T) {
	at := map[string]*source{"10.0.0.2:6379": {addr: "10.0.0.2:6379", info: map[string]string{"role": "slave", "master_host": "10.0.0.1", "master_port": "6379", "master_link_status": "up"}}}
	p := &Picture{}
	if missing := p.build(at, map[string]bool{"10.0.0.2:6379": true}); fmt.Sprint(missing) != "[10.0.0.1:6379]" {
		t.Fatalf("asks for %v, want the primary", missing)
	}
	at["10.0.0.1:6379"] = &source{addr: "10.0.0.1:6379", info: map[string]string{"role": "master", "slave0": "ip=10.0.0.2,port=6379,state=online,offset=1,lag=0", "slave1": "ip=10.0.0.3,port=6380,state=online,offset=1,lag=0"}}
	if missing := p.build(at, map[string]bool{"10.0.0.2:6379": true, "10.0.0.1:6379": true}); fmt.Sprint(missing) != "[10.0.0.3:6380]" {
		t.Errorf("asks for %v, want the other replica", missing)
	}
	if len(p.Shards) != 1 || len(p.Shards[0].Replicas) != 2 || p.Cluster {
		t.Errorf("%+v", p)
	}
}

// A primary that has lost its address still owns its slots, although a node that joined later
// does not know it.
func TestMemberWithoutAddress(t *testing.T) {
	at := sources(table("10.0.0.3:7000@17000 master", ":0@0 master,fail,noaddr"))
	at["10.0.0.2:7000"].table, _ = client.ParseTable(id("b") + " :7000@17000 myself,master - 0 0 2 connected 5461-10922\n" + id("a") + " 10.0.0.1:7000@17000 master - 0 0 1 connected 0-5460\n")
	asked := map[string]bool{}
	for addr := range at {
		asked[addr] = true
	}
	p := &Picture{}
	missing := p.build(at, asked)
	if p.judge(""); len(missing)+len(p.Free) > 0 || !strings.HasPrefix(p.Verdict, "Primary node cccccccc is down") {
		t.Errorf("asks for %v, free slots %v: %s", missing, p.Free, p.Verdict)
	}
}

func TestEventsNameTheirNodes(t *testing.T) {
	p := &Picture{Nodes: []*Node{{ID: id("a"), Addr: "127.0.0.1:7001"}, {ID: id("b"), Addr: "127.0.0.1:7004"}}}
	for _, tt := range []struct {
		e    Event
		want string
	}{
		{Event{Text: "failure reported", Node: id("b"), Other: id("a")}, "7001 reports that 7004 is unreachable"},
		{Event{Text: "this node is a primary now, epoch 7", By: "127.0.0.1:7004", Other: id("c")}, "7004 is now a primary in place of cccccccc, epoch 7"},
		{Event{Text: "cluster state: ok", By: "127.0.0.1:7001"}, "7001 serves clients (cluster_state:ok)"},
		{Event{Text: "failover not possible yet: data too old: votes=0 quorum=2", By: "127.0.0.1:7004", Node: id("a")},
			"7004 cannot replace 7001 yet: its data is too old, votes received 0, needed 2"},
		{Event{Text: "anything else", Node: id("a")}, "anything else (7001)"},
	} {
		if got := p.summary(tt.e); got != tt.want {
			t.Errorf("summary(%q) = %q, want %q", tt.e.Text, got, tt.want)
		}
	}
}
