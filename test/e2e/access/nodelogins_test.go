package access

import (
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/testkit/testport"
	"github.com/skeindb/skein/test/e2e"
	"github.com/skeindb/skein/test/proc"
)

var withPassword = []string{"--requirepass", "the-password", "--masterauth", "the-password"}

// recorder stands in for a node's client port. It keeps what it is sent, and answers as a server does
// to a wrong password.
type recorder struct {
	port string
	mu   sync.Mutex
	got  strings.Builder
}

func listenOnPort(t *testing.T, port int) net.Listener {
	l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

// newRecorder listens on a port, or on any if that is 0.
func newRecorder(t *testing.T, port int) *recorder {
	l := listenOnPort(t, port)
	r := &recorder{port: strconv.Itoa(l.Addr().(*net.TCPAddr).Port)}
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go r.serve(conn)
		}
	}()
	return r
}

func (r *recorder) serve(conn net.Conn) {
	defer conn.Close()
	for buf := make([]byte, 4096); ; {
		n, err := conn.Read(buf)
		if err != nil {
			return
		}
		r.mu.Lock()
		r.got.Write(buf[:n])
		r.mu.Unlock()
		if strings.Contains(string(buf[:n]), "PING") {
			io.WriteString(conn, "-NOAUTH Authentication required.\r\n")
		} else {
			io.WriteString(conn, "-WRONGPASS invalid username-password pair or user is disabled.\r\n")
		}
	}
}

func (r *recorder) text() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.got.String()
}

// A node that has only sent MEET gets no password, no users and no data: not from the dashboard, not
// from cluster-acl-sync, and not as the primary of a member.
func TestNewcomerGetsNoPassword(t *testing.T) {
	t.Parallel()
	c := proc.FormShards(t, []int{0}, append([]string{"--cluster-acl-sync", "yes"}, withPassword...)...)
	member, metrics := c.Nodes[0], testport.Free(t)
	member.Must("TS.ADD", "salary", 1, 4711, "LABELS", "kind", "pay")
	member.Must("ACL", "SETUSER", "shared") // so that the member has something to exchange
	spare := proc.StartNode(t, proc.Skein(t), proc.ClusterArgs(withPassword...)...)
	clientPort := newRecorder(t, 0)
	newcomer := proc.StartNode(t, proc.Skein(t), proc.ClusterArgs("--cluster-announce-port", clientPort.port)...)
	for _, n := range []*proc.Node{spare, newcomer} {
		n.Must("CLUSTER", "MEET", "127.0.0.1", member.Port)
	}
	proc.WaitKnown(t, 3, member, spare, newcomer)
	e2e.AwaitText(t, "node="+newcomer.Myself().ID+` err="`+"the node has not proved", member.Log)
	member.Must("CONFIG", "SET", "metrics-port", metrics)
	e2e.AwaitText(t, "INFO", clientPort.text)
	member.Must("CONFIG", "SET", "dashboard-data", "yes")
	reader := &e2e.DashboardUser{T: t, Port: metrics}
	reader.LogIn("default", "the-password")
	reader.Await("has not proved", "data/run", e2e.Object{"line": "PING", "node": "127.0.0.1:" + clientPort.port})
	spare.Must("CLUSTER", "REPLICATE", newcomer.Myself().ID)
	e2e.AwaitText(t, "cannot log in to the primary: the node has not proved", spare.Log)
	if got := clientPort.text(); strings.Contains(got, "the-password") || strings.Contains(got, "SYNC") || strings.Contains(got, "internal connection") {
		t.Errorf("the newcomer was sent %q", got)
	}
	e2e.AwaitText(t, "has not proved", e2e.ReplyOf(newcomer, "TS.MRANGE", "-", "+", "FILTER", "kind=pay"))
	e2e.AwaitText(t, "200 OK", func() string { return e2e.HTTPGet(metrics, "/node?addr="+spare.Addr(), "") })
}

// The server that gets the address of a stopped primary is sent no password.
func TestReusedAddressGetsNoPassword(t *testing.T) {
	t.Parallel()
	for name, program := range map[string]func(testing.TB) proc.Program{"Skein": proc.Skein, "Redis": proc.Redis} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := proc.FormShardsOf(t, []proc.Shard{{Primary: program(t), Replicas: []proc.Program{proc.Skein(t)}}}, withPassword...)
			primary, replica := c.Nodes[0], c.Nodes[1]
			primary.Kill()
			e2e.AwaitText(t, "disconnected", e2e.ReplyOf(replica, "CLUSTER", "NODES"))
			other := newRecorder(t, primary.Port)
			if primary.Program.Skein { // a restart makes the replica forget which login its primary has
				replica.Kill()
				replica.Start()
			}
			e2e.AwaitText(t, "is sent no password", func() string {
				if strings.Contains(other.text(), "the-password") {
					t.Fatalf("the other server was sent %q", other.text())
				}
				return replica.Log()
			})
		})
	}
}

// A replica that loads its files has both ports open, and is silent on the bus. A restarted primary waits for
// it also if it cannot log in there.
func TestPrimaryWaitsForALoadingReplicaWithoutALogin(t *testing.T) {
	t.Parallel()
	for name, args := range map[string][]string{"password": nil, "secret": {"--cluster-secret", "the-secret"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := proc.FormShards(t, []int{1}, append(append(args, "--cluster-node-timeout", "15000"), withPassword...)...)
			primary, replica := c.Nodes[0], c.Nodes[1]
			primary.Must("CLUSTER", "SAVECONFIG")
			replica.Kill()
			primary.Kill()
			clientPort := newRecorder(t, replica.Port)
			listenOnPort(t, replica.Port+10000)
			primary.Launch()
			e2e.AwaitText(t, "waits until replica", primary.Log)
			if got := clientPort.text(); strings.Contains(got, "the-password") {
				t.Errorf("the silent replica was sent %q", got)
			}
		})
	}
}

// A cluster is also locked down if the default user needs no password but may do little.
func TestNewcomerCannotChangeUsersBesideARestrictedDefaultUser(t *testing.T) {
	t.Parallel()
	member := proc.FormShards(t, []int{0}, "--cluster-acl-sync", "yes").Nodes[0]
	member.Must("ACL", "SETUSER", "admin", "on", ">the-password", "~*", "&*", "+@all")
	member.Must("CONFIG", "SET", "masteruser", "admin", "masterauth", "the-password")
	member.Must("ACL", "SETUSER", "default", "resetkeys", "-@dangerous", "+info", "+acl|users")
	newcomer := proc.StartNode(t, proc.Skein(t), proc.ClusterArgs("--cluster-acl-sync", "yes")...)
	newcomer.Must("ACL", "SETUSER", "admin", "on", "nopass", "~*", "&*", "+@all")
	newcomer.Must("CLUSTER", "MEET", "127.0.0.1", member.Port)
	proc.WaitKnown(t, 2, member, newcomer)
	newcomer.Do("ACL", "SETUSER", "unwanted", "on")
	e2e.AwaitText(t, "the node has not proved", func() string {
		if strings.Contains(e2e.ReplyOf(member, "ACL", "USERS")(), "unwanted") || strings.Contains(e2e.ReplyOf(newcomer, "ACL", "LIST")(), "NOPERM") {
			t.Fatal("the member shares its users with the newcomer")
		}
		return member.Log()
	})
	if info := member.Text("CLUSTER", "INFO"); !strings.Contains(info, "cluster_bus_warning") {
		t.Errorf("no warning of the open bus:\n%s", info)
	}
}

func TestOverriddenPasswordIsLogged(t *testing.T) {
	t.Parallel()
	n := proc.StartNode(t, proc.Skein(t), "--requirepass", "the-password", "--user", "default", "on", "nopass", "+@all")
	if !strings.Contains(n.Log(), "clients need no password") {
		t.Errorf("no warning:\n%s", n.Log())
	}
}

// Idle connections without a login give way to clients, and clients that have logged in never do.
func TestFullClientPortMakesRoom(t *testing.T) {
	t.Parallel()
	n := proc.StartNode(t, proc.Skein(t), "--requirepass", "the-password", "--maxclients", "20", "--login-timeout", "0")
	for range 30 {
		e2e.ConnectAndSend(t, n.Port, "")
	}
	const admitted = "+OK\r\n+PONG\r\n" // a login alone succeeds beyond the limit too
	var clients []net.Conn
	logIn := func() string {
		conn, reply := e2e.ConnectAndSend(t, n.Port, "AUTH the-password\r\nPING\r\n"), make([]byte, len(admitted))
		io.ReadFull(conn, reply)
		if string(reply) == admitted {
			clients = append(clients, conn)
		} else {
			conn.Close()
		}
		return string(reply)
	}
	for range 15 {
		e2e.AwaitText(t, admitted, logIn)
	}
	for range 15 {
		logIn()
	}
	if len(clients) > 20 {
		t.Errorf("%d clients with maxclients 20", len(clients))
	}
	for _, conn := range clients {
		io.WriteString(conn, "PING\r\n")
		e2e.WantReply(t, conn, "+PONG\r\n")
	}
}

// A Redis cannot prove that it belongs, so the dashboard logs in to it only when the operator vouches for the bus.
func TestDashboardLogsInToRedisOnlyOnATrustedBus(t *testing.T) {
	t.Parallel()
	c := proc.FormShardsOf(t, []proc.Shard{{Primary: proc.Skein(t)}, {Primary: proc.Redis(t)}}, withPassword...)
	skein, redis, metrics := c.Nodes[0], c.Nodes[1], testport.Free(t)
	skein.Must("CONFIG", "SET", "metrics-port", metrics)
	look := func() string { return e2e.HTTPGet(metrics, "/node?addr="+redis.Addr(), "") }
	e2e.AwaitText(t, "NOAUTH", look)
	skein.Must("CONFIG", "SET", "cluster-bus-trusted", "yes")
	e2e.AwaitText(t, "200 OK", look)
}

// FORGET alone ends the searches and the replication of a node that keeps running.
func TestForgottenNodeIsShutOut(t *testing.T) {
	t.Parallel()
	for name, args := range map[string][]string{"password": nil, "secret": {"--cluster-secret", "the-secret"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := proc.FormShards(t, []int{1, 0}, append(args, withPassword...)...)
			first, second, gone := c.Nodes[0], c.Nodes[1], c.Nodes[2]
			first.Must("TS.ADD", "b", 1, 1, "LABELS", "kind", "pay") // in slot 3300
			search := e2e.ReplyOf(gone, "TS.MGET", "FILTER", "kind=pay")
			e2e.AwaitText(t, "[[b [] [1 1]]]", search)
			e2e.AwaitText(t, "1 <nil>", e2e.ReplyOf(gone, "DBSIZE"))
			if list := second.Text("CLIENT", "LIST"); !strings.Contains(list, " user=(superuser) ") {
				t.Errorf("CLIENT LIST has no internal connection:\n%s", list)
			}
			for _, n := range []*proc.Node{first, second} {
				n.Must("CLUSTER", "FORGET", gone.Myself().ID)
			}
			first.Must("TS.ADD", "{b}later", 1, 4711, "LABELS", "kind", "pay")
			if got := search(); !strings.Contains(got, "CLUSTERDOWN") {
				t.Errorf("the forgotten node searches: %s", got)
			}
			e2e.AwaitText(t, "cannot log in to the primary: NODELOGIN The node that logs in is not a member", gone.Log)
			if keys := gone.Text("DBSIZE"); keys != "1" {
				t.Errorf("the forgotten replica has %s keys", keys)
			}
		})
	}
}

func TestWrongMasterauthStopsReplication(t *testing.T) {
	t.Parallel()
	c := proc.FormShards(t, []int{1})
	primary, replica := c.Nodes[0], c.Nodes[1]
	replica.Must("CONFIG", "SET", "masterauth", "wrong")
	primary.Must("CLIENT", "KILL", "TYPE", "replica")
	e2e.AwaitText(t, "cannot log in to the primary", replica.Log)
	replica.Must("CONFIG", "SET", "masteruser", "default") // a user with nopass accepts any password
	primary.Must("SET", "key", 1)
	e2e.AwaitText(t, "1 <nil>", e2e.ReplyOf(replica, "DBSIZE"))
}

func TestReplicaLeavesAPrimaryWithTheOldSecret(t *testing.T) {
	t.Parallel()
	c := proc.FormShards(t, []int{1}, append([]string{"--cluster-secret", "old"}, withPassword...)...)
	primary, replica := c.Nodes[0], c.Nodes[1]
	primary.Must("SET", "first", 1)
	e2e.AwaitText(t, "1 <nil>", e2e.ReplyOf(replica, "DBSIZE"))
	replica.Must("CONFIG", "SET", "cluster-secret", "new")
	primary.Must("SET", "second", 1)
	e2e.AwaitText(t, "cannot log in to the primary", func() string {
		if keys := replica.Text("DBSIZE"); keys != "1" {
			t.Fatalf("the replica has %s keys", keys)
		}
		return replica.Log()
	})
}

// While a password is being removed, requirepass still has it, and other nodes may still need it.
func TestDashboardKeepsAnOverriddenPassword(t *testing.T) {
	proc.Long(t)
	t.Parallel()
	member, clientPort := proc.FormShards(t, []int{0}, "--requirepass", "the-password").Nodes[0], newRecorder(t, 0)
	metrics := testport.Free(t)
	member.Must("CONFIG", "SET", "metrics-port", metrics)
	e2e.AwaitText(t, "200 OK", func() string { return e2e.HTTPGet(metrics, "/node?addr="+member.Addr(), "") })
	member.Must("ACL", "SETUSER", "default", "nopass")
	newcomer := proc.StartNode(t, proc.Skein(t), proc.ClusterArgs("--cluster-announce-port", clientPort.port)...)
	newcomer.Must("CLUSTER", "MEET", "127.0.0.1", member.Port)
	proc.WaitKnown(t, 2, member, newcomer)
	e2e.AwaitText(t, "INFO", func() string {
		got := clientPort.text()
		if strings.Contains(got, "the-password") {
			t.Fatalf("the newcomer was sent %q", got)
		}
		return got
	})
}

func TestToolsWarnOfAnOpenBus(t *testing.T) {
	t.Parallel()
	n := proc.StartNode(t, proc.Skein(t), proc.ClusterArgs(withPassword...)...)
	warns := func(args ...string) bool {
		out, _ := proc.Run(t, proc.ToolPatience, "", proc.Binary(t), append(args, "-a", "the-password", n.Addr())...)
		if !strings.Contains(out, n.Addr()) {
			t.Fatalf("skein %v: %s", args, out)
		}
		return strings.Contains(out, "Warning: Clients need a password, but the cluster bus is open")
	}
	if !warns("cluster", "create", "--yes") {
		t.Error("skein cluster create does not warn")
	}
	for _, tt := range []struct {
		secret, also, trusted string
		want                  bool
	}{{"", "", "no", true}, {"s", "none", "no", true}, {"s", "", "no", false}, {"", "", "yes", false}} {
		n.Must("CONFIG", "SET", "cluster-secret", tt.secret, "cluster-secret-also", tt.also, "cluster-bus-trusted", tt.trusted)
		if warns("status") != tt.want {
			t.Errorf("skein status with %+v", tt)
		}
	}
}

// guardedPorts starts a cluster node with a credential on every port.
func guardedPorts(t *testing.T, p proc.Program, more ...string) (n *proc.Node, ports map[string]int) {
	ports = map[string]int{"metrics": testport.Free(t), "Sentinel": testport.Free(t)}
	args := append([]string{"--cluster-secret", "s", "--metrics-port", strconv.Itoa(ports["metrics"]), "--metrics-token", "token",
		"--cluster-sentinel-port", strconv.Itoa(ports["Sentinel"]), "--cluster-sentinel-password", "other"}, withPassword...)
	n = proc.StartNode(t, p, proc.ClusterArgs(append(args, more...)...)...)
	e2e.WaitLogged(t, n, "Ready to accept connections") // PING is answered before the other ports are served
	ports["client"], ports["bus"] = n.Port, n.Port+10000
	return n, ports
}

// With 256 open files and 300 idle connections on each other port, snapshots work, and clients, nodes and
// scrapers get in.
func TestIdleConnectionsLeaveFilesForTheNode(t *testing.T) {
	t.Parallel()
	limited := proc.Skein(t)
	limited.Path, limited.Args = "sh", append([]string{"-c", `ulimit -n 256; exec "$0" "$@"`, limited.Path}, limited.Args...)
	n, ports := guardedPorts(t, limited, "--login-timeout", "0", "--maxclients", "100")
	n.Must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
	for _, name := range []string{"metrics", "bus", "Sentinel"} {
		for range 300 {
			e2e.ConnectAndSend(t, ports[name], "")
		}
	}
	proc.Wait(t, proc.Patience, "all connections are accepted", func() string {
		if info := n.Info("stats"); n.InfoInt("stats", "anonymous_connections_closed") < 600 {
			return fmt.Sprint(info)
		}
		return ""
	})
	for range 80 {
		e2e.WantReply(t, e2e.ConnectAndSend(t, n.Port, "AUTH the-password\r\n"), "+OK\r\n")
	}
	n.Must("SAVE")
	e2e.WantReply(t, e2e.ConnectAndSend(t, ports["Sentinel"], "AUTH other\r\n"), "+OK\r\n")
	if got := e2e.HTTPGet(ports["metrics"], "/metrics", "token"); !strings.Contains(got, "redis_up 1") {
		t.Errorf("/metrics: %s", got)
	}
	peer, _ := guardedPorts(t, proc.Skein(t))
	peer.Must("CLUSTER", "MEET", "127.0.0.1", n.Port)
	proc.WaitKnown(t, 2, n, peer)
}

func TestLoginTimeoutOnEveryPort(t *testing.T) {
	t.Parallel()
	_, ports := guardedPorts(t, proc.Skein(t), "--login-timeout", "2")
	loggedIn := []net.Conn{e2e.ConnectAndSend(t, ports["client"], "AUTH the-password\r\n"), e2e.ConnectAndSend(t, ports["Sentinel"], "AUTH other\r\n")}
	late := map[string]net.Conn{"a body": e2e.ConnectAndSend(t, ports["metrics"], "GET /metrics HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\n")}
	for name, begun := range map[string]string{"client": "AUTH wrong\r\n", "Sentinel": "AUTH wrong\r\n", "bus": "SKa2", "metrics": "GET /metrics HTTP/1.1\r\n"} {
		late[name+", silent"], late[name+", begun"] = e2e.ConnectAndSend(t, ports[name], ""), e2e.ConnectAndSend(t, ports[name], begun)
	}
	for name, conn := range late {
		if _, err := io.ReadAll(conn); err != nil && !strings.Contains(err.Error(), "reset") {
			t.Errorf("%s: %v", name, err)
		}
	}
	for _, conn := range loggedIn {
		io.WriteString(conn, "PING\r\n")
		e2e.WantReply(t, conn, "+OK\r\n+PONG\r\n")
	}
}

// By default, a pool's connection may log in at its first use, while the bus and metrics-port have a deadline.
func TestPooledConnectionsLogInLate(t *testing.T) {
	t.Parallel()
	_, ports := guardedPorts(t, proc.Skein(t))
	pooled := map[string]net.Conn{"the-password": e2e.ConnectAndSend(t, ports["client"], ""), "other": e2e.ConnectAndSend(t, ports["Sentinel"], "")}
	time.Sleep(2 * time.Second) // so these would be closed first
	for _, conn := range []net.Conn{e2e.ConnectAndSend(t, ports["bus"], ""), e2e.ConnectAndSend(t, ports["metrics"], "")} {
		if _, err := io.ReadAll(conn); err != nil {
			t.Error(err)
		}
	}
	for password, conn := range pooled {
		io.WriteString(conn, "AUTH "+password+"\r\n")
		e2e.WantReply(t, conn, "+OK\r\n")
	}
}

// 64 open files are enough for 26 clients, as in 0.3.0, and for snapshots beside idle connections to all other ports.
func TestFewOpenFiles(t *testing.T) {
	t.Parallel()
	limited := proc.Skein(t).WithProcs(2)
	limited.Path, limited.Args = "sh", append([]string{"-c", `ulimit -n 64; exec "$0" "$@"`, limited.Path}, limited.Args...)
	n, ports := guardedPorts(t, limited, "--maxclients", "26", "--appendonly", "yes")
	const others = 2 // the test's client, and that of the metrics port, which connects just after the start
	e2e.AwaitText(t, strconv.Itoa(others), func() string { return n.Info("clients")["connected_clients"] })
	for range 26 - others {
		e2e.WantReply(t, e2e.ConnectAndSend(t, n.Port, "AUTH the-password\r\n"), "+OK\r\n")
	}
	for range 20 {
		for _, name := range []string{"metrics", "bus", "Sentinel"} {
			e2e.ConnectAndSend(t, ports[name], "")
		}
	}
	e2e.AwaitText(t, "true", func() string { return fmt.Sprint(n.InfoInt("stats", "anonymous_connections_closed") >= 56) })
	e2e.AwaitText(t, "OK", func() string { return fmt.Sprint(n.Do("SAVE")) })
	n.Must("CLUSTER", "SAVECONFIG")
}
