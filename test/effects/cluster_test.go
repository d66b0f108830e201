package effects

import (
	"fmt"
	"net/netip"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/cluster/wire"
	"github.com/skeindb/skein/test/fault/memnet"
)

// The first primary of every cluster here has the slot of this key, which is slot 0.
const firstKey = "{06S}"

// cluster forms a cluster with a node timeout of two seconds, and as many replicas for each primary as replicas says.
// It returns the shards, each with its primary first.
func (w *world) cluster(replicas []int, lines ...string) (shards [][]*node) {
	w.t.Helper()
	lines = append([]string{"cluster-enabled yes", "cluster-node-timeout 2000"}, lines...)
	for i, count := range replicas {
		primary := w.start(lines...)
		primary.must(fmt.Sprint("CLUSTER SET-CONFIG-EPOCH ", i+1),
			fmt.Sprint("CLUSTER ADDSLOTSRANGE ", i*16384/len(replicas), " ", (i+1)*16384/len(replicas)-1))
		shards = append(shards, []*node{primary})
		for range count {
			shards[i] = append(shards[i], w.start(lines...))
		}
	}
	w.meet()

	for _, shard := range shards {
		for _, replica := range shard[1:] {
			replica.follow(shard[0])
		}
	}
	for _, n := range w.nodes {
		n.await("CLUSTER INFO", "cluster_state:ok")
	}
	time.Sleep(2 * time.Second) // until all know the replicas
	return shards
}

// meet makes all servers know each other.
func (w *world) meet() {
	w.t.Helper()
	for _, n := range w.nodes[1:] {
		w.nodes[0].must("CLUSTER MEET " + n.ip + " 6379")
	}
	for _, n := range w.nodes {
		n.await("CLUSTER NODES", fmt.Sprintf(`^([^\n]* (myself,)?(master|slave)[^\n]* connected[^\n]*\n){%d}$`, len(w.nodes)))
	}
}

func (n *node) id() string { return n.do("CLUSTER MYID") }

func (n *node) follow(primary *node) {
	n.t.Helper()
	n.must("CLUSTER REPLICATE " + primary.id())
	n.await("INFO replication", "master_link_status:up")
}

// isolate cuts a server off from the others. Its clients still reach it.
func (w *world) isolate(n *node) {
	for _, other := range w.nodes {
		w.net.Cut(n.host, other.host)
		w.net.Cut(other.host, n.host)
	}
}

func TestAnnouncedAddresses(t *testing.T) {
	// seen gives the setting to the owner of firstKey, and asks the other node.
	seen := func(command string, lines ...string) probe {
		return func(w *world, setting string) string {
			shards := w.cluster([]int{0, 0}, append(lines, "cluster-node-timeout 15000")...)
			shards[0][0].must("CONFIG SET " + setting)
			time.Sleep(10 * time.Second)
			return shards[1][0].do(command)
		}
	}
	redirect := seen("GET " + firstKey)
	effect(t, "cluster-announce-ip", outcomes{`""`: "MOVED 0 10.0.0.1:6379", "10.0.0.77": "MOVED 0 10.0.0.77:6379"}, redirect)
	effect(t, "cluster-announce-port", outcomes{"0": "MOVED 0 10.0.0.1:6379", "7001": "MOVED 0 10.0.0.1:7001"}, redirect)
	effect(t, "cluster-announce-client-ipv4", outcomes{`""`: "MOVED 0 10.0.0.1:6379", "192.0.2.1": "MOVED 0 192.0.2.1:6379"}, redirect)
	effect(t, "cluster-announce-client-port", outcomes{"0": "MOVED 0 10.0.0.1:6379", "7003": "MOVED 0 10.0.0.1:7003"}, redirect)
	effect(t, "cluster-announce-hostname", outcomes{"a.example": "MOVED 0 a.example:6379", "b.example": "MOVED 0 b.example:6379"},
		seen("GET "+firstKey, "cluster-preferred-endpoint-type hostname"))
	effect(t, "cluster-announce-bus-port", outcomes{"0": "10.0.0.1:6379@16379", "17001": "10.0.0.1:6379@17001"}, seen("CLUSTER NODES"))
	effect(t, "cluster-announce-tls-port", outcomes{"7002": "tls-port 7002", "7005": "tls-port 7005"}, seen("CLUSTER SHARDS"))
	effect(t, "cluster-announce-client-tls-port", outcomes{"0": "tls-port 7002 ip 10.0.0.1", "7004": "tls-port 7004 ip 10.0.0.1"},
		seen("CLUSTER SHARDS", "cluster-announce-tls-port 7002"))

	effect(t, "cluster-announce-client-ipv6", outcomes{`""`: "MOVED 0 10.0.0.1:6379", "2001:db8::1": "MOVED 0 2001:db8::1:6379"},
		func(w *world, setting string) string {
			if got := redirect(w, setting); got != "MOVED 0 10.0.0.1:6379" {
				w.t.Errorf("a client with IPv4 gets %q", got)
			}
			n := w.addMachine()
			n.ip = "[2001:db8::3]"
			n.host.SetIP(netip.MustParseAddr("2001:db8::3"))
			if err := w.boot(n, "cluster-enabled yes"); err != nil {
				w.t.Fatal(err)
			}
			n.must("CLUSTER MEET 10.0.0.1 6379")
			time.Sleep(10 * time.Second)
			return n.do("GET " + firstKey)
		})
	effect(t, "cluster-preferred-endpoint-type",
		outcomes{"ip": "MOVED 0 10.0.0.1:6379", "hostname": "MOVED 0 a.example:6379", "unknown-endpoint": "MOVED 0 :6379"},
		func(w *world, setting string) string {
			return w.cluster([]int{0, 0}, setting, "cluster-announce-hostname a.example")[1][0].do("GET " + firstKey)
		})
	effect(t, "cluster-announce-human-nodename", outcomes{"anna": "anna", "bert": "bert"}, func(w *world, setting string) string {
		shards := w.cluster([]int{0, 0, 0})
		shards[0][0].must("CONFIG SET " + setting)
		time.Sleep(2 * time.Second)
		w.isolate(shards[0][0])
		shards[1][0].await("CLUSTER INFO", "cluster_state:fail")
		return shards[1][0].log.String()
	})
}

func TestServiceWhileAShardIsDown(t *testing.T) {
	whileDown := func(command string) probe {
		return func(w *world, setting string) string {
			shards := w.cluster([]int{0, 0, 0})
			n := shards[0][0]
			n.must("SET "+firstKey+" value", "CONFIG SET "+setting)
			w.isolate(shards[2][0])
			n.await("CLUSTER NODES", "master,fail ")
			time.Sleep(time.Second)
			return n.do(command)
		}
	}
	effect(t, "cluster-require-full-coverage", outcomes{"yes": "CLUSTERDOWN", "no": "OK"}, whileDown("SET "+firstKey+" new"))
	effect(t, "cluster-allow-reads-when-down", outcomes{"no": "CLUSTERDOWN", "yes": "value"}, whileDown("GET "+firstKey))
	effect(t, "cluster-allow-pubsubshard-when-down", outcomes{"no": "CLUSTERDOWN", "yes": "^0$"}, whileDown("SPUBLISH "+firstKey+" hello"))
}

func TestHeartbeats(t *testing.T) {
	effect(t, "cluster-ping-interval", outcomes{"0": "^[01] a second", "200": "^[3-5] a second"}, func(w *world, setting string) string {
		n := w.cluster([]int{0, 0}, "cluster-node-timeout 15000")[0][0]
		pings := func() int {
			count, _ := strconv.Atoi(n.field("CLUSTER INFO", "cluster_stats_messages_ping_sent"))
			return count
		}
		n.must("CONFIG SET " + setting)
		before := pings()
		time.Sleep(10 * time.Second)
		return fmt.Sprint((pings()-before)/10, " a second")
	})

	// A heartbeat tells about at least three nodes, and never about its sender or receiver.
	effect(t, "cluster-message-gossip-perc", outcomes{"10": "^3 nodes", "100": "^5 nodes"}, func(w *world, setting string) string {
		var mu sync.Mutex
		most := 0
		w.net.Tap = func(_ *memnet.Process, data []byte) {
			if msg, err := new(wire.Decoder).Decode(data); err == nil {
				mu.Lock()
				defer mu.Unlock()
				most = max(most, len(msg.Gossip)+len(msg.PongTimes))
			}
		}
		w.cluster(make([]int, 7), setting)
		mu.Lock()
		defer mu.Unlock()
		return fmt.Sprint(most, " nodes")
	})
}

func TestSingleShard(t *testing.T) {
	alone := func(commands ...string) probe {
		return func(w *world, setting string) string {
			n := w.cluster([]int{0})[0][0]
			n.must("CLUSTER VOTERS AUTO", "CONFIG SET "+setting)
			time.Sleep(time.Second)
			return n.last(commands...)
		}
	}
	effect(t, "cluster-standalone", outcomes{"yes": "OK", "no": "CROSSSLOT"}, alone("MSET a 1 b 2"))
	effect(t, "cluster-reported-mode", outcomes{"cluster": "redis_mode:cluster", "standalone": "redis_mode:standalone"}, alone("INFO server"))
	effect(t, "cluster-sentinel-name", outcomes{"orders": "10.0.0.1 6379", "mymaster": "nil"}, alone("SENTINEL GET-MASTER-ADDR-BY-NAME orders"))
}

func TestStartOfAClusterNode(t *testing.T) {
	effect(t, "cluster-config-file", outcomes{"nodes.conf": `nodes\.conf`, "view.conf": `view\.conf`}, func(w *world, setting string) string {
		return fmt.Sprint(w.start("cluster-enabled yes", setting).disk.list("/"))
	})
	effect(t, "cluster-bus-port-protected-mode", outcomes{"no": "^<nil>$", "yes": "cluster-secret"}, func(w *world, setting string) string {
		w.start("cluster-enabled yes", "cluster-secret a-secret-that-is-long-enough", setting)
		return fmt.Sprint(w.boot(w.addMachine(), "cluster-enabled yes", setting))
	})
}
