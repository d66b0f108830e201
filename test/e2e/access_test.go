package e2e

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/testkit/testport"
	"github.com/skeindb/skein/test/proc"
)

var withPassword = []string{"--requirepass", "the-password", "--masterauth", "the-password"}

// awaitText waits until read returns a text that contains want.
func awaitText(t *testing.T, want string, read func() string) {
	t.Helper()
	proc.Wait(t, proc.Patience, fmt.Sprintf("%q", want), func() string {
		if got := read(); !strings.Contains(got, want) {
			return "got: " + got
		}
		return ""
	})
}

// replyOf returns a function that runs a command, and returns its reply and its error as text.
func replyOf(n *proc.Node, args ...any) func() string {
	return func() string { return fmt.Sprint(n.Do(args...)) }
}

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

func httpGet(port int, path, token string) string {
	request, _ := http.NewRequest("GET", fmt.Sprintf("http://127.0.0.1:%d%s", port, path), nil)
	if request.Close = true; token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := (&http.Client{Timeout: proc.Patience}).Do(request)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return response.Status + " " + string(body)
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
	awaitText(t, "node="+newcomer.Myself().ID+` err="`+"the node has not proved", member.Log)
	member.Must("CONFIG", "SET", "metrics-port", metrics)
	awaitText(t, "INFO", clientPort.text)
	member.Must("CONFIG", "SET", "dashboard-data", "yes")
	reader := &dashboardUser{t: t, port: metrics}
	reader.logIn("default", "the-password")
	reader.await("has not proved", "data/run", object{"line": "PING", "node": "127.0.0.1:" + clientPort.port})
	spare.Must("CLUSTER", "REPLICATE", newcomer.Myself().ID)
	awaitText(t, "cannot log in to the primary: the node has not proved", spare.Log)
	if got := clientPort.text(); strings.Contains(got, "the-password") || strings.Contains(got, "SYNC") || strings.Contains(got, "internal connection") {
		t.Errorf("the newcomer was sent %q", got)
	}
	awaitText(t, "has not proved", replyOf(newcomer, "TS.MRANGE", "-", "+", "FILTER", "kind=pay"))
	awaitText(t, "200 OK", func() string { return httpGet(metrics, "/node?addr="+spare.Addr(), "") })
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
			awaitText(t, "disconnected", replyOf(replica, "CLUSTER", "NODES"))
			other := newRecorder(t, primary.Port)
			if primary.Program.Skein { // a restart makes the replica forget which login its primary has
				replica.Kill()
				replica.Start()
			}
			awaitText(t, "is sent no password", func() string {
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
			awaitText(t, "waits until replica", primary.Log)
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
	awaitText(t, "the node has not proved", func() string {
		if strings.Contains(replyOf(member, "ACL", "USERS")(), "unwanted") || strings.Contains(replyOf(newcomer, "ACL", "LIST")(), "NOPERM") {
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
		connectAndSend(t, n.Port, "")
	}
	var clients []net.Conn
	logIn := func() string {
		conn, reply := connectAndSend(t, n.Port, "AUTH the-password\r\n"), make([]byte, 5)
		if io.ReadFull(conn, reply); string(reply) == "+OK\r\n" {
			clients = append(clients, conn)
		} else {
			conn.Close()
		}
		return string(reply)
	}
	for range 15 {
		awaitText(t, "+OK", logIn)
	}
	for range 15 {
		logIn()
	}
	if len(clients) > 20 {
		t.Errorf("%d clients with maxclients 20", len(clients))
	}
	for _, conn := range clients {
		io.WriteString(conn, "PING\r\n")
		wantReply(t, conn, "+PONG\r\n")
	}
}

// A Redis cannot prove that it belongs, so the dashboard logs in to it only when the operator vouches for the bus.
func TestDashboardLogsInToRedisOnlyOnATrustedBus(t *testing.T) {
	t.Parallel()
	c := proc.FormShardsOf(t, []proc.Shard{{Primary: proc.Skein(t)}, {Primary: proc.Redis(t)}}, withPassword...)
	skein, redis, metrics := c.Nodes[0], c.Nodes[1], testport.Free(t)
	skein.Must("CONFIG", "SET", "metrics-port", metrics)
	look := func() string { return httpGet(metrics, "/node?addr="+redis.Addr(), "") }
	awaitText(t, "NOAUTH", look)
	skein.Must("CONFIG", "SET", "cluster-bus-trusted", "yes")
	awaitText(t, "200 OK", look)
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
			search := replyOf(gone, "TS.MGET", "FILTER", "kind=pay")
			awaitText(t, "[[b [] [1 1]]]", search)
			awaitText(t, "1 <nil>", replyOf(gone, "DBSIZE"))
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
			awaitText(t, "cannot log in to the primary: NODELOGIN The node that logs in is not a member", gone.Log)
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
	awaitText(t, "cannot log in to the primary", replica.Log)
	replica.Must("CONFIG", "SET", "masteruser", "default") // a user with nopass accepts any password
	primary.Must("SET", "key", 1)
	awaitText(t, "1 <nil>", replyOf(replica, "DBSIZE"))
}

func TestReplicaLeavesAPrimaryWithTheOldSecret(t *testing.T) {
	t.Parallel()
	c := proc.FormShards(t, []int{1}, append([]string{"--cluster-secret", "old"}, withPassword...)...)
	primary, replica := c.Nodes[0], c.Nodes[1]
	primary.Must("SET", "first", 1)
	awaitText(t, "1 <nil>", replyOf(replica, "DBSIZE"))
	replica.Must("CONFIG", "SET", "cluster-secret", "new")
	primary.Must("SET", "second", 1)
	awaitText(t, "cannot log in to the primary", func() string {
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
	awaitText(t, "200 OK", func() string { return httpGet(metrics, "/node?addr="+member.Addr(), "") })
	member.Must("ACL", "SETUSER", "default", "nopass")
	newcomer := proc.StartNode(t, proc.Skein(t), proc.ClusterArgs("--cluster-announce-port", clientPort.port)...)
	newcomer.Must("CLUSTER", "MEET", "127.0.0.1", member.Port)
	proc.WaitKnown(t, 2, member, newcomer)
	awaitText(t, "INFO", func() string {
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
	logged(t, n, "Ready to accept connections") // PING is answered before the other ports are served
	ports["client"], ports["bus"] = n.Port, n.Port+10000
	return n, ports
}

func connectAndSend(t *testing.T, port int, text string) net.Conn {
	conn, err := net.DialTimeout("tcp", fmt.Sprint("127.0.0.1:", port), proc.Patience)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(proc.Patience))
	io.WriteString(conn, text)
	return conn
}

func wantReply(t *testing.T, conn net.Conn, want string) {
	t.Helper()
	got := make([]byte, len(want))
	if _, err := io.ReadFull(conn, got); string(got) != want {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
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
			connectAndSend(t, ports[name], "")
		}
	}
	proc.Wait(t, proc.Patience, "all connections are accepted", func() string {
		if info := n.Info("stats"); n.InfoInt("stats", "anonymous_connections_closed") < 600 {
			return fmt.Sprint(info)
		}
		return ""
	})
	for range 80 {
		wantReply(t, connectAndSend(t, n.Port, "AUTH the-password\r\n"), "+OK\r\n")
	}
	n.Must("SAVE")
	wantReply(t, connectAndSend(t, ports["Sentinel"], "AUTH other\r\n"), "+OK\r\n")
	if got := httpGet(ports["metrics"], "/metrics", "token"); !strings.Contains(got, "redis_up 1") {
		t.Errorf("/metrics: %s", got)
	}
	peer, _ := guardedPorts(t, proc.Skein(t))
	peer.Must("CLUSTER", "MEET", "127.0.0.1", n.Port)
	proc.WaitKnown(t, 2, n, peer)
}

func TestLoginTimeoutOnEveryPort(t *testing.T) {
	t.Parallel()
	_, ports := guardedPorts(t, proc.Skein(t), "--login-timeout", "2")
	loggedIn := []net.Conn{connectAndSend(t, ports["client"], "AUTH the-password\r\n"), connectAndSend(t, ports["Sentinel"], "AUTH other\r\n")}
	late := map[string]net.Conn{"a body": connectAndSend(t, ports["metrics"], "GET /metrics HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\n")}
	for name, begun := range map[string]string{"client": "AUTH wrong\r\n", "Sentinel": "AUTH wrong\r\n", "bus": "SKa2", "metrics": "GET /metrics HTTP/1.1\r\n"} {
		late[name+", silent"], late[name+", begun"] = connectAndSend(t, ports[name], ""), connectAndSend(t, ports[name], begun)
	}
	for name, conn := range late {
		if _, err := io.ReadAll(conn); err != nil && !strings.Contains(err.Error(), "reset") {
			t.Errorf("%s: %v", name, err)
		}
	}
	for _, conn := range loggedIn {
		io.WriteString(conn, "PING\r\n")
		wantReply(t, conn, "+OK\r\n+PONG\r\n")
	}
}

// By default, a pool's connection may log in at its first use, while the bus and metrics-port have a deadline.
func TestPooledConnectionsLogInLate(t *testing.T) {
	t.Parallel()
	_, ports := guardedPorts(t, proc.Skein(t))
	pooled := map[string]net.Conn{"the-password": connectAndSend(t, ports["client"], ""), "other": connectAndSend(t, ports["Sentinel"], "")}
	time.Sleep(2 * time.Second) // so these would be closed first
	for _, conn := range []net.Conn{connectAndSend(t, ports["bus"], ""), connectAndSend(t, ports["metrics"], "")} {
		if _, err := io.ReadAll(conn); err != nil {
			t.Error(err)
		}
	}
	for password, conn := range pooled {
		io.WriteString(conn, "AUTH "+password+"\r\n")
		wantReply(t, conn, "+OK\r\n")
	}
}

// 64 open files are enough for 26 clients, as in 0.3.0, and for snapshots beside idle connections to all other ports.
func TestFewOpenFiles(t *testing.T) {
	t.Parallel()
	limited := proc.Skein(t).WithProcs(2)
	limited.Path, limited.Args = "sh", append([]string{"-c", `ulimit -n 64; exec "$0" "$@"`, limited.Path}, limited.Args...)
	n, ports := guardedPorts(t, limited, "--maxclients", "26", "--appendonly", "yes")
	const others = 2 // the test's client, and that of the metrics port, which connects just after the start
	awaitText(t, strconv.Itoa(others), func() string { return n.Info("clients")["connected_clients"] })
	for range 26 - others {
		wantReply(t, connectAndSend(t, n.Port, "AUTH the-password\r\n"), "+OK\r\n")
	}
	for range 20 {
		for _, name := range []string{"metrics", "bus", "Sentinel"} {
			connectAndSend(t, ports[name], "")
		}
	}
	awaitText(t, "true", func() string { return fmt.Sprint(n.InfoInt("stats", "anonymous_connections_closed") >= 56) })
	awaitText(t, "OK", func() string { return fmt.Sprint(n.Do("SAVE")) })
	n.Must("CLUSTER", "SAVECONFIG")
}
