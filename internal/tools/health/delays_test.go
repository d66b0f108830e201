package health

import (
	"slices"
	"strings"
	"testing"
)

// Three nodes report delays; a is the primary of b.
func TestOneCauseOfSlownessGivesOneFinding(t *testing.T) {
	const (
		long = "calls=5,mean_usec=900000,max_usec=900000,covered_usec=3000000"
		forA = long + ",by=other-name:1,node=id-a"
	)
	type rows = map[string]string
	for _, tt := range []struct {
		name    string
		a, b, c rows
		paused  bool
		want    []string
	}{
		{name: "no delay, no finding"},
		{name: "a slow shard is named once", a: rows{"delay_aof": long}, c: rows{"delay_node": forA},
			want: []string{"append-only file. Clients of c:1 wait for this node too."}},
		{name: "a slow link is named by the node that waits", c: rows{"delay_node": forA}, want: []string{"wait 900 ms for node a:1."}},
		{name: "a replica without CPU time is the cause of the wait for it", a: rows{"delay_replica": long + ",node=id-b,by=x"}, b: rows{"delay_cpu": long + ",by=quota"},
			want: []string{"for replica b:1 to confirm writes. That replica is short of CPU time: its CPU quota"}},
		{name: "so is a slow command there", a: rows{"delay_replica": long + ",node=id-b,by=x"},
			b:    rows{"delay_lock": long, "replication_delay_lock": long + ",command=keys,client=d:1,command_usec=900000"},
			want: []string{"to confirm writes. That replica has had to wait for KEYS from client d:1"}},
		{name: "a replica that is held up is no finding if nobody waits", b: rows{"replication_delay_lock": long}},
		{name: "one without CPU time is named by itself", b: rows{"delay_cpu": long}, want: []string{"Node b:1 is short of CPU time"}},
		{name: "a pause that lasts has its own finding", a: rows{"delay_pause": long}, c: rows{"delay_node": forA}, paused: true},
		{name: "two causes are both named", a: rows{"delay_aof": long}, c: rows{"delay_memory": long}, want: []string{"append-only file", "eviction"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			p := &Picture{}
			for i, info := range []rows{tt.a, tt.b, tt.c} {
				name := string(rune('a' + i))
				p.Nodes = append(p.Nodes, &Node{ID: "id-" + name, Addr: name + ":1", Up: true, info: info})
			}
			if tt.paused {
				p.Nodes[0].refusals = []refusal{{pauses: true}}
			}

			e := &examination{p: p}
			e.delays()
			if !slices.EqualFunc(e.found, tt.want, func(f Finding, want string) bool { return f.severity == remark && strings.Contains(f.Text, want) }) {
				t.Errorf("findings %+v, want remarks with %q", e.found, tt.want)
			}
		})
	}
}
