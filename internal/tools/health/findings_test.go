package health

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
)

func TestConnectionAdvice(t *testing.T) {
	for failure, flag := range map[error]string{
		io.EOF:                       "--tls",
		x509.UnknownAuthorityError{}: "--cacert",
		&net.OpError{Op: "remote error", Err: errors.New("tls: certificate required")}: "--cert and --key",
	} {
		if got := ConnectionAdvice("127.0.0.1:7000", failure); !strings.Contains(got, flag) {
			t.Errorf("advice for %q is %q, which does not name %s", failure, got, flag)
		}
	}
}

const primaryB, replicaB = "10.0.0.2:7000", "10.0.0.5:7000"

// advice returns the commands that are recommended for a cluster.
func advice(at map[string]*source) (commands string) {
	asked := map[string]bool{}
	for addr := range at {
		asked[addr] = true
	}
	p := &Picture{}
	p.build(at, asked)
	for _, f := range (&examination{p: p}).run() {
		commands += f.Command + "\n"
	}
	return commands
}

// A code decides the advice, even if the text is that of another reason.
func TestRewordingDoesNotChangeAdvice(t *testing.T) {
	tests := []struct{ node, code, text, want string }{
		{primaryB, "voters-unreachable", "run CLUSTER VOTERS RESET on a primary, or CLUSTER FAILOVER TAKEOVER on a replica", "10.0.0.2 -p 7000 CLUSTER NODES"},
		{primaryB, "restored", "the data files of this primary were replaced, as by a restore", "10.0.0.2 -p 7000 CLUSTER ACCEPTDATA"},
		{primaryB, "replica-lacks-votes", "or run CLUSTER FAILOVER TAKEOVER on the replica", "10.0.0.5 -p 7000 CLUSTER FAILOVER TAKEOVER"},
		{primaryB, "no-safe-successor", "run CLUSTER FAILOVER TAKEOVER on any node of this shard", "10.0.0.2 -p 7000 CLUSTER FAILOVER TAKEOVER"},
		{primaryB, "replica-newer", "To keep that data, run CLUSTER FAILOVER FORCE on the replica", "10.0.0.5 -p 7000 CLUSTER FAILOVER FORCE"},
		{primaryB, "replica-no-failover", "Run CLUSTER FAILOVER FORCE on that replica", "10.0.0.5 -p 7000 CLUSTER FAILOVER FORCE"},
		{primaryB, "replica-loading", "To serve now and drop any newer data, run CLUSTER ACCEPTDATA", "10.0.0.2 -p 7000 CLUSTER ACCEPTDATA"},
		{primaryB, "safe-writes-mixed", "or set cluster-safe-mixed yes", "CONFIG SET cluster-safe-writes yes"},
		{primaryB, "of-a-later-release", "entirely new words", "10.0.0.2 -p 7000 CLUSTER NODES"},
		{replicaB, "no-safe-successor", "run CLUSTER FAILOVER TAKEOVER on any node of this shard", "10.0.0.5 -p 7000 CLUSTER FAILOVER TAKEOVER"},
		{replicaB, "owner-failed", "an owner of slots failed", "10.0.0.5 -p 7000 CLUSTER FAILOVER FORCE"},
	}
	for _, tt := range tests {
		check := func(code, text string) {
			at := sources(table())
			if tt.node == replicaB {
				at = sources(table(), primaryB)
			}
			at[tt.node].refuses, at[tt.node].cluster = text, map[string]string{"cluster_reason_code": code, "cluster_state_reason": text}
			if got := advice(at); !strings.HasSuffix(got, tt.want+"\n") || strings.Count(got, "\n") != 1 {
				t.Errorf("%s reports %q, %q: advice %q, want %q", tt.node, code, text, got, tt.want)
			}
		}
		for _, other := range tests {
			check(tt.code, other.text)
		}
	}
}

func TestRewordedEventKeepsItsRemedy(t *testing.T) {
	for _, tt := range []struct{ code, text, want string }{
		{"no-data", "new words", "TAKEOVER"},
		{"data-too-old", "failover not possible yet: not in the in-sync set", "FORCE"},
	} {
		ours, theirs := net.Pipe()
		events := resp.AppendCommandStrings([]byte("*1\r\n"), "kind", "cluster", "text", tt.text, "code", tt.code)
		end := mock(t, theirs, map[string]string{fmt.Sprint("CLUSTER EVENTS AFTER 0 COUNT ", keepEvents): string(events)})
		s := &source{conn: client.New(ours), info: map[string]string{"master_link_status": "down"}}
		if err := s.askEvents(); err != nil || s.stall.option != tt.want {
			t.Errorf("%q, %q: option %q, %v; want %s", tt.code, tt.text, s.stall.option, err, tt.want)
		}
		end()
	}
}

func TestStandbyOfASecondSiteKeepsItsSetting(t *testing.T) {
	nodes := strings.Split(table(), "\n")
	for i, line := range nodes {
		if strings.Contains(line, replicaB) {
			nodes[i] = strings.Replace(line, "slave", "slave,nofailover", 1)
		}
	}
	if got, want := advice(sources(strings.Join(nodes, "\n"))), "skein cluster add --replica-of "+primaryB; !strings.HasPrefix(got, want) {
		t.Errorf("advice %q, want %q", got, want)
	}
}

// After the promotion of a site with two nodes, more primaries would only add shards that cannot fail over.
func TestTwoRunningNodesNeedAThird(t *testing.T) {
	at := sources(id("a")+" :7000@17000 myself,master - 0 0 2 connected 0-16383\n"+
		id("b")+" 10.0.0.2:7000@17000 master,fail - 0 1 1 disconnected\n"+
		id("d")+" 10.0.0.4:7000@17000 slave "+id("a")+" 0 1 2 connected\n", primaryB)
	at["10.0.0.1:7000"].cluster = map[string]string{"cluster_voters_mode": "auto", "cluster_voters_code": "too-few-nodes", "cluster_voters_reason": "fewer than three nodes are reachable"}
	if got, want := advice(at), "skein cluster add --replica-of 10.0.0.1:7000"; !strings.Contains(got, want) {
		t.Errorf("advice %q, want %q", got, want)
	}
}

func TestNodeThatOnlyTheToolCannotReachGetsNoDrasticAdvice(t *testing.T) {
	for _, addr := range []string{primaryB, replicaB} {
		at := sources(table())
		at[addr].err = "i/o timeout"
		if got := advice(at); !strings.HasSuffix(got, " CLUSTER NODES\n") || strings.Count(got, "\n") != 1 {
			t.Errorf("%s: advice %q", addr, got)
		}
	}
}

func TestLimitIsRaisedInTheWholeShard(t *testing.T) {
	for replicaHas, want := range map[string]string{
		"10485760":   "skein cli -h 10.0.0.5 -p 7000 CONFIG SET maxmemory 16mb && skein cli -h 10.0.0.2 -p 7000 CONFIG SET maxmemory 16mb\n",
		"1073741824": "skein cli -h 10.0.0.2 -p 7000 CONFIG SET maxmemory 16mb\n",
		"0":          "skein cli -h 10.0.0.2 -p 7000 CONFIG SET maxmemory 16mb\n",
	} {
		at := sources(table())
		at[replicaB].info["maxmemory"] = replicaHas
		maps.Copy(at[primaryB].info, map[string]string{"maxmemory": "10485760", "used_memory": "10485760", "mem_oom": "1"})
		at[primaryB].noteMemory()
		if advice(at) != want {
			t.Errorf("the replica has %s: advice %q, want %q", replicaHas, advice(at), want)
		}

		at[primaryB].info["mem_clients_normal"], at[primaryB].refusals = "9000000", nil
		at[primaryB].noteMemory()
		if !strings.HasSuffix(advice(at), "CLIENT LIST\n") {
			t.Errorf("buffers fill the memory: advice %q", advice(at))
		}
	}
}
