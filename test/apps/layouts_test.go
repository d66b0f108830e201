package apps

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/skeindb/skein/internal/testkit/testport"
	"github.com/skeindb/skein/test/proc"
)

// A layout is a cluster as one of the guides sets it up. Applications use its database 1.
type layout struct {
	*proc.Cluster
	t         *testing.T
	port      int      // of the load balancer
	sentinels []string // instead of that
	password  string
	toolFlags []string
}

// threeMachines follows three-machines.md, with the package's cluster.conf and the guide's own HAProxy configuration.
func threeMachines(t *testing.T) *layout { return behindHAProxy(t, 3, 2) }

// threeShards is the same with three shards and an unsharded database, as in any-application.md.
func threeShards(t *testing.T) *layout {
	l := behindHAProxy(t, 6, 1)
	l.tool("unshard", l.Nodes[0].Addr(), "1")
	return l
}

func behindHAProxy(t *testing.T, nodes, replicas int) *layout {
	need(t, "haproxy", "openssl")
	conf, err := filepath.Abs("../../deploy/package/cluster.conf")
	if err != nil {
		t.Fatal(err)
	}
	server := proc.Skein(t)
	server.Args, server.TLS = append(server.Args, "--include", conf), proc.NewTLS(t)

	l := &layout{Cluster: proc.ClusterOf(t, nil), t: t, port: testport.Free(t), password: "my-password", toolFlags: []string{"--tls", "--cacert", server.TLS.CertFile}}
	for range nodes {
		l.Nodes = append(l.Nodes, proc.StartNode(t, server, "--tls-proxy-port", proc.OwnProxyPort, "--hide-cluster-errors", "yes",
			"--requirepass", l.password, "--masterauth", l.password, "--cluster-secret", strings.Repeat("secret", 8)))
	}
	l.create(replicas)
	l.startHAProxy(server.TLS.CertFile)
	return l
}

func (l *layout) startHAProxy(caFile string) {
	found := regexp.MustCompile(`(?s)\n(listen skein\n.*?\n)EOF\n`).FindStringSubmatch(readFile(l.t, "../../docs/guides/three-machines.md"))
	if found == nil {
		l.t.Fatal("three-machines.md has no configuration for HAProxy")
	}
	addr := target{port: l.port}.addr()
	text := strings.NewReplacer("127.0.0.1:6380", addr, "/etc/haproxy/skein-ca.crt", caFile,
		"10.0.0.1:6380", l.Nodes[0].ProxyAddr(), "10.0.0.2:6380", l.Nodes[1].ProxyAddr(), "10.0.0.3:6380", l.Nodes[2].ProxyAddr()).Replace(found[1])
	if strings.Contains(text, "10.0.0.") {
		l.t.Fatalf("the configuration still names another host:\n%s", text)
	}
	path := filepath.Join(l.t.TempDir(), "haproxy.cfg")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		l.t.Fatal(err)
	}

	launch(l.t, nil, "haproxy", "-db", "-n", "2000", "-f", path)
	l.awaitBalancer()
}

// awaitBalancer waits until the load balancer serves, if there is one.
func (l *layout) awaitBalancer() {
	if l.port == 0 {
		return
	}
	c := redis.NewClient(&redis.Options{Addr: target{port: l.port}.addr(), Password: l.password})
	defer c.Close()
	eventually(l.t, "a write through HAProxy", func() bool { return c.Set(l.t.Context(), "probe", 1, 0).Err() == nil })
}

// sentinelMode follows sentinel.md.
func sentinelMode(t *testing.T) *layout {
	l := &layout{Cluster: proc.ClusterOf(t, nil), t: t}
	for range 3 {
		port := testport.Free(t)
		l.sentinels = append(l.sentinels, target{port: port}.addr())
		l.Nodes = append(l.Nodes, proc.StartNode(t, proc.Skein(t), "--appendonly", "yes", "--cluster-enabled", "yes", "--cluster-node-timeout", "5000",
			"--hide-cluster-errors", "yes", "--cluster-sentinel-name", "mymaster", "--cluster-sentinel-port", strconv.Itoa(port)))
	}
	l.create(2)
	return l
}

func (l *layout) create(replicas int) {
	args := []string{"create", "--replicas", strconv.Itoa(replicas)}
	for _, n := range l.Nodes {
		args = append(args, n.Addr())
	}
	l.tool(args...)
	l.settle()
}

// tool runs a subcommand of skein cluster.
func (l *layout) tool(args ...string) {
	l.t.Helper()
	command := append([]string{"REDISCLI_AUTH=" + l.password, proc.Binary(l.t), "cluster"}, args...)
	command = append(append(command, "--yes"), l.toolFlags...)
	if out, err := proc.Run(l.t, proc.ToolPatience, "", "env", command...); err != nil {
		l.t.Fatalf("skein cluster %v: %v\n%s", args, err, out)
	}
}

// settle waits until each replica can take over.
func (l *layout) settle() {
	l.t.Helper()
	l.WaitHealthy(patience)
	l.WaitInSyncSets()
}

// primary returns the primary that has the applications' keys.
func (l *layout) primary() (primary *proc.Node) {
	l.t.Helper()
	eventually(l.t, "one primary with database 1", func() bool {
		found := 0
		for _, n := range l.Primaries() {
			if n.Info("keyspace")["db1"] != "" {
				primary = n
				found++
			}
		}
		return found == 1
	})
	return primary
}

// env tells a program where to connect.
func (l *layout) env() []string {
	return []string{"REDIS_HOST=127.0.0.1", fmt.Sprint("REDIS_PORT=", l.port), "REDIS_PASSWORD=" + l.password, "REDIS_SENTINELS=" + strings.Join(l.sentinels, ",")}
}
