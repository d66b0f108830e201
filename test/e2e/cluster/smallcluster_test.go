package cluster

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/skeindb/skein/internal/testkit/testport"
	"github.com/skeindb/skein/test/e2e"
	"github.com/skeindb/skein/test/proc"
)

// oneShard makes a cluster of a primary and two replicas with skein cluster create.
func oneShard(t *testing.T, args ...string) (nodes []*proc.Node, addrs []string) {
	t.Helper()
	for range 3 {
		n := e2e.StartClusterNode(t, 2000, args...)
		nodes, addrs = append(nodes, n), append(addrs, n.Addr())
	}
	e2e.SkeinCluster(t, false, "", append([]string{"create", "--no-safe-defaults", "--replicas", "2"}, addrs...)...)
	return nodes, addrs
}

// Goal: a Sentinel client uses three nodes like a standalone server, through a requested failover
// and the death of the primary, and loses no acknowledged write.
func TestSentinelClientSurvivesFailovers(t *testing.T) {
	t.Parallel()
	nodes, addrs := oneShard(t, "--cluster-safe-writes", "yes")
	db := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "mymaster", SentinelAddrs: addrs, DB: 2})
	defer db.Close()
	written := 0
	write := func() {
		for range 20 {
			written++
			e2e.Settle(t, db, "MSET", fmt.Sprint("a", written), 1, fmt.Sprint("b", written), 1)
		}
	}
	write()
	e2e.Settle(t, db, "EVAL", "#!lua\nreturn redis.call('EXISTS', KEYS[1]) + redis.call('EXISTS', 'b1')", 1, "a1")
	if _, err := db.TxPipelined(t.Context(), func(p redis.Pipeliner) error {
		p.Get(t.Context(), "a1")
		return p.Get(t.Context(), "b1").Err()
	}); err != nil {
		t.Errorf("a transaction across slots: %v", err)
	}
	primary := func() (found *proc.Node) { // a node that is demoted closes the test's connections too
		proc.Wait(t, proc.Patience, "a primary", func() string {
			for _, n := range nodes {
				if role, err := n.Do("ROLE"); err == nil && fmt.Sprint(role.([]any)[0]) == "master" {
					found = n
					return ""
				}
			}
			return "none answers"
		})
		return found
	}
	first := primary()
	switchOver(t, first, first.Client())
	write()
	proc.Wait(t, proc.Patience, "two replicas in sync", func() string {
		if info, _ := primary().ClusterInfo(); info["cluster_safe_members"] != "2" {
			return info["cluster_safe_members"]
		}
		return ""
	})
	primary().Kill()
	write()
	if n, err := db.DBSize(t.Context()).Result(); n != int64(2*written) {
		t.Errorf("%d keys, %v, want %d", n, err, 2*written)
	}
}

// Goal: under default settings, nobody reads from a former primary without READONLY. A Sentinel client that
// prefers replicas is offered none, and so reads from the primary.
func TestFormerPrimaryOfOneShardRedirectsReads(t *testing.T) {
	t.Parallel()
	nodes, addrs := oneShard(t)
	e2e.Settle(t, nodes[0].Client(), "SET", "a", 1)
	switchOver(t, nodes[0], nodes[0].Client())
	proc.Wait(t, proc.Patience, "MOVED", func() string {
		if got := converse(t, addrs[0], "GET a\r\nQUIT\r\n"); !strings.HasPrefix(got, "-MOVED") {
			return got
		}
		return ""
	})

	reader := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "mymaster", SentinelAddrs: addrs, ReplicaOnly: true})
	defer reader.Close()
	e2e.Settle(t, reader, "GET", "a")
}

// Goal: if nodes are set up for Sentinel clients, replicas serve reads without READONLY, except to cluster clients.
// A demoted primary hangs up on a client that writes to it, so that the client asks a Sentinel again.
func TestReplicasServePlainClients(t *testing.T) {
	t.Parallel()
	for _, safe := range []string{"no", "yes"} {
		t.Run("safe writes "+safe, func(t *testing.T) { replicasServePlainClients(t, safe) })
	}
}

func replicasServePlainClients(t *testing.T, safe string) {
	t.Parallel()
	nodes, addrs := oneShard(t, "--cluster-reported-mode", "standalone", "--cluster-safe-writes", safe)
	e2e.Settle(t, nodes[0].Client(), "MSET", "a", 1, "b", 2)
	for _, n := range nodes { // go-redis falls back to the primary while a Sentinel knows of no healthy replica
		e2e.AwaitText(t, "master-link-status ok", e2e.ReplyOf(n, "SENTINEL", "REPLICAS", "mymaster"))
	}
	reader := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "mymaster", SentinelAddrs: addrs, ReplicaOnly: true})
	defer reader.Close()
	e2e.Settle(t, reader, "GET", "a")
	e2e.Settle(t, reader, "MGET", "a", "b")
	e2e.Settle(t, reader, "EVAL_RO", "return redis.call('GET', KEYS[1])", 1, "a")
	for _, write := range [][]any{{"SET", "a", 2}, {"EVAL", "return redis.call('SET', KEYS[1], 2)", 1, "a"}} {
		if err := reader.Do(t.Context(), write...).Err(); err == nil || !strings.HasPrefix(err.Error(), "MOVED") {
			t.Errorf("%v on a replica: %v", write, err)
		}
	}
	for asks, moved := range map[string]bool{"CLUSTER SLOTS": true, "CLUSTER SHARDS": true, "SENTINEL MASTERS\r\nCLUSTER SLOTS": false} {
		if got := converse(t, addrs[1], asks+"\r\nGET a\r\nQUIT\r\n"); strings.Contains(got, "-MOVED") != moved {
			t.Errorf("a read on a replica after %q: %q", asks, got)
		}
	}
	switchOver(t, nodes[0], nodes[0].Client())
	proc.Wait(t, proc.Patience, "MOVED and the end of the connection", func() string {
		if got := converse(t, addrs[0], "SET a 3\r\n"); !strings.HasPrefix(got, "-MOVED") {
			return got
		}
		return ""
	})
}

// switchOver sends SENTINEL FAILOVER until a primary has become a replica. It repeats an accepted request
// only when that has timed out, because a second failover could give the primary its role back.
func switchOver(t *testing.T, primary *proc.Node, sentinel *redis.Client) {
	t.Helper()
	const timedOut = 7 * time.Second // cluster-manual-failover-timeout is 5 s
	var accepted time.Time
	proc.Wait(t, proc.Patience, "another primary", func() string {
		if role, err := primary.Do("ROLE"); err == nil && fmt.Sprint(role.([]any)[0]) == "slave" {
			return ""
		}
		if time.Since(accepted) > timedOut {
			if err := sentinel.Do(t.Context(), "SENTINEL", "FAILOVER", "mymaster").Err(); err != nil {
				return err.Error()
			}
			accepted = time.Now()
		}
		return "the first primary still leads"
	})
}

// converse sends a text and returns all replies. The server must close the connection.
func converse(t *testing.T, addr, text string) string {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(proc.Patience))
	io.WriteString(conn, text)
	replies, err := io.ReadAll(conn)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("%s keeps the connection open after %q", addr, replies)
	}
	return string(replies)
}

// Goal: the Sentinel port has its own password and role, serves no data, names the Sentinel ports of the
// other nodes, and announces a failover.
func TestSentinelPort(t *testing.T) {
	t.Parallel()
	var nodes []*proc.Node
	var addrs, ports []string
	for range 3 {
		port := strconv.Itoa(testport.Free(t))
		n := e2e.StartClusterNode(t, 2000, "--cluster-sentinel-port", port, "--cluster-sentinel-password", "lookout")
		nodes, addrs, ports = append(nodes, n), append(addrs, n.Addr()), append(ports, "127.0.0.1:"+port)
	}
	e2e.SkeinCluster(t, false, "", append([]string{"create", "--no-safe-defaults", "--replicas", "2"}, addrs...)...)
	for _, tt := range []struct{ send, want string }{
		{"ROLE", "-NOAUTH"},
		{"AUTH wrong\r\nSENTINEL MASTERS", "-WRONGPASS invalid username-password pair or user is disabled.\r\n-NOAUTH"},
		{"AUTH lookout\r\nROLE", "+OK\r\n*2\r\n$8\r\nsentinel\r\n*1\r\n$8\r\nmymaster\r\n"},
		{"AUTH lookout\r\nGET k", "+OK\r\n-ERR unknown command"},
		{"AUTH lookout\r\nSENTINEL MASTER", "+OK\r\n-ERR unknown subcommand"},
		{"HELLO 3 AUTH default lookout", "%6\r\n"},
		{"*1\r\n$99999999", "-ERR Protocol error"},
	} {
		if got := converse(t, ports[0], tt.send+"\r\nQUIT\r\n"); !strings.HasPrefix(got, tt.want) {
			t.Errorf("%q: %q, want %q", tt.send, got, tt.want)
		}
	}
	options := &redis.Options{Addr: ports[1], Password: "lookout"}
	sentinel, plain := redis.NewSentinelClient(options), redis.NewClient(options)
	defer sentinel.Close()
	defer plain.Close()
	proc.Wait(t, proc.Patience, "the other Sentinel ports", func() string {
		others, err := sentinel.Sentinels(t.Context(), "mymaster").Result()
		if len(others) != 2 || !slices.Contains(ports, others[0]["ip"]+":"+others[0]["port"]) {
			return fmt.Sprint(others, err)
		}
		return ""
	})
	news := sentinel.PSubscribe(t.Context(), "+sw*")
	defer news.Close()
	if _, err := news.Receive(t.Context()); err != nil {
		t.Fatal(err)
	}
	db := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "mymaster", SentinelAddrs: ports, SentinelPassword: "lookout"})
	defer db.Close()
	e2e.Settle(t, db, "SET", "k", 1)
	switchOver(t, nodes[0], plain)
	got, err := news.ReceiveTimeout(t.Context(), proc.Patience)
	if m, ok := got.(*redis.Message); !ok || !strings.HasPrefix(m.Payload, fmt.Sprint("mymaster 127.0.0.1 ", nodes[0].Port)) {
		t.Errorf("the announcement: %v, %v", got, err)
	}
	e2e.Settle(t, db, "SET", "k", 2)
	if line := regexp.MustCompile(`User default at 127\.0\.0\.1:\d+ ran SENTINEL FAILOVER mymaster\n`); !line.MatchString(nodes[1].Log()) {
		t.Error("the log does not say who has asked for the failover")
	}

	// Without a password of its own, the port does not let strangers move the primary of a private node.
	nodes[1].Must("CONFIG", "SET", "cluster-sentinel-password", "", "requirepass", "private")
	if got := converse(t, ports[1], "SENTINEL FAILOVER mymaster\r\nQUIT\r\n"); !strings.HasPrefix(got, "-NOPERM") {
		t.Errorf("SENTINEL FAILOVER without a password: %q", got)
	}
	// Nor does it if an ACL forbids the command, even to a client that came before the port got a password.
	nodes[2].Must("CONFIG", "SET", "cluster-sentinel-password", "")
	nodes[2].Must("ACL", "SETUSER", "default", "-sentinel|failover")
	early := redis.NewClient(&redis.Options{Addr: ports[2], PoolSize: 1})
	defer early.Close()
	for _, password := range []string{"", "late"} {
		nodes[2].Must("CONFIG", "SET", "cluster-sentinel-password", password)
		if err := early.Do(t.Context(), "SENTINEL", "FAILOVER", "mymaster").Err(); !strings.HasPrefix(fmt.Sprint(err), "NOPERM") {
			t.Errorf("an anonymous SENTINEL FAILOVER, with the password %q: %v", password, err)
		}
	}
}

// Goal: the Sentinel port closes idle clients, whether they have logged in or not, but no subscribers.
func TestSentinelPortClosesIdleClients(t *testing.T) {
	t.Parallel()
	port := strconv.Itoa(testport.Free(t))
	n := e2e.SoleOwner(t, "--cluster-sentinel-port", port, "--cluster-sentinel-password", "lookout")
	dial := func(text, until string) (net.Conn, *bufio.Reader) {
		conn, err := net.Dial("tcp", "127.0.0.1:"+port)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		conn.SetDeadline(time.Now().Add(proc.Patience))
		io.WriteString(conn, text)
		r := bufio.NewReader(conn)
		for line := ""; line != until; {
			if line, err = r.ReadString('\n'); err != nil {
				t.Fatalf("after %q: %v", text, err)
			}
		}
		return conn, r
	}
	subscriber, news := dial("AUTH lookout\r\nSUBSCRIBE +switch-master\r\n", ":1\r\n")
	_, silent := dial("", "")
	_, halfway := dial("*2\r\n$4\r\nAUTH\r\n", "")
	_, known := dial("AUTH lookout\r\n", "+OK\r\n")
	n.Must("CONFIG", "SET", "timeout", 1)
	for name, r := range map[string]*bufio.Reader{"is silent": silent, "stops within a command": halfway, "has logged in": known} {
		if _, err := r.ReadByte(); err != io.EOF {
			t.Errorf("a client that %s: %v, want the end of the connection", name, err)
		}
	}
	io.WriteString(subscriber, "PING\r\n")
	if _, err := news.ReadByte(); err != nil {
		t.Errorf("the subscriber: %v", err)
	}
}

// Goal: MOVE and COPY reach a database that nobody has selected, also on a replica and from the
// append-only file, and ACLs apply to it.
func TestMoveToUnusedDatabase(t *testing.T) {
	t.Parallel()
	primary, replica := e2e.SoleOwner(t, "--appendonly", "yes"), e2e.StartClusterNode(t, 60_000)
	replica.Must("CLUSTER", "MEET", "127.0.0.1", primary.Port)
	e2e.Settle(t, replica.Client(), "CLUSTER", "REPLICATE", primary.Text("CLUSTER", "MYID"))
	replicated := func() string {
		if want, got := primary.Digest(), replica.Digest(); got != want {
			return fmt.Sprint(replica.Info("keyspace"))
		}
		return ""
	}
	proc.Wait(t, proc.Patience, "the first sync", replicated)
	primary.Must("ACL", "SETUSER", "narrow", "on", "nopass", "+@all", "~*", "db=0")
	narrow := primary.Raw(2)
	narrow.Do("AUTH", "narrow", "any")
	if got := narrow.Do("MOVE", "k", "2"); !strings.HasPrefix(got, "-NOPERM") {
		t.Errorf("MOVE to a forbidden database: %s", got)
	}
	primary.Must("COPY", "k", "copy", "DB", 3)
	primary.Must("MOVE", "k", 5)
	proc.Wait(t, proc.Patience, "the replica to follow", replicated)
	want := primary.Digest()
	replica.Kill()
	primary.Stop()
	primary.Start()
	if primary.Digest() != want {
		t.Errorf("after a restart: %v", primary.Info("keyspace"))
	}

	// Its data would make it more than a witness.
	primary.Stop()
	for _, n := range []*proc.Node{primary, replica} {
		n.Args = append(n.Args, "--cluster-witness", "yes")
		if n.Launch(); n.Exit() == 0 || !strings.Contains(n.Log(), "cluster-witness is set") {
			t.Errorf("%s as a witness: %s", n, n.Log())
		}
	}
}

// Goal: when the only shard gives slots away, a write to a database that is first used meanwhile stays
// in that database, and a client that waits for keys in several slots is told of any that has moved.
func TestSecondShardTakesSlots(t *testing.T) {
	t.Parallel()
	source, target := e2e.SoleOwner(t), e2e.StartClusterNode(t, 60_000)
	source.Must("EVAL", "redis.call('GET', 'a') redis.call('GET', 'b') return redis.call('EXISTS', 'c')", 0)
	if info, _ := source.ClusterInfo(); info["cluster_cross_slot_commands"] != "1" {
		t.Errorf("%s commands across slots after one such script", info["cluster_cross_slot_commands"])
	}
	target.Must("CLUSTER", "MEET", "127.0.0.1", source.Port)
	proc.WaitKnown(t, 2, source, target)
	e2e.Settle(t, target.Client(), "CLUSTER", "COUNT-FAILURE-REPORTS", source.Text("CLUSTER", "MYID"))
	waiter, ended := redis.NewClient(&redis.Options{Addr: source.Addr(), ReadTimeout: proc.Patience, MaxRetries: -1}), make(chan error, 1)
	defer waiter.Close()
	go func() { ended <- waiter.Do(t.Context(), "BLPOP", "a", "{k}list", 0).Err() }()
	proc.Wait(t, proc.Patience, "the blocked client and the cluster", func() string {
		if info, _ := target.ClusterInfo(); source.InfoInt("clients", "blocked_clients") != 1 || info["cluster_state"] != "ok" {
			return info["cluster_state"]
		}
		return ""
	})
	id, slot := target.Text("CLUSTER", "MYID"), source.Must("CLUSTER", "KEYSLOT", "k")
	target.Freeze()
	source.Must("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", id)
	e2e.Settle(t, source.NewClient(5), "SET", "k", "five")
	target.Signal(syscall.SIGCONT)
	if err := <-ended; !strings.HasPrefix(fmt.Sprint(err), "MOVED") {
		t.Errorf("BLPOP of a key that has moved: %v", err)
	}
	e2e.Settle(t, target.Client(), "GET", "k")
	for db, want := range map[int]string{0: "v", 5: "five"} {
		if got, err := target.NewClient(db).Get(t.Context(), "k").Result(); got != want {
			t.Errorf("database %d has %q, %v, want %q", db, got, err, want)
		}
	}
}

// Goal: two data nodes and a witness fail over, and the last node can be made to serve alone.
func TestWitnessVotes(t *testing.T) {
	t.Parallel()
	a, b, witness := e2e.StartClusterNode(t, 1000), e2e.StartClusterNode(t, 1000), e2e.StartClusterNode(t, 1000, "--cluster-witness", "yes")
	e2e.SkeinCluster(t, false, "witness", "create", "--no-safe-defaults", "--replicas", "1", a.Addr(), b.Addr(), witness.Addr())
	if _, err := witness.Do("CLUSTER", "REPLICATE", a.Text("CLUSTER", "MYID")); err == nil || !strings.Contains(err.Error(), "witness") {
		t.Errorf("REPLICATE on a witness: %v", err)
	}
	a.Kill()
	e2e.Settle(t, b.Client(), "SET", "k", 1)
	witness.Kill()
	proc.Wait(t, proc.Patience, "the minority to stop", func() string {
		if info, _ := b.ClusterInfo(); !strings.Contains(info["cluster_state_reason"], "CLUSTER VOTERS RESET") || info["cluster_reason_code"] != "voters-unreachable" {
			return info["cluster_state"]
		}
		return ""
	})
	if addr, err := b.Do("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"); addr != nil {
		t.Errorf("a node in the minority names the primary %v, %v", addr, err)
	}
	b.Must("CLUSTER", "VOTERS", "RESET")
	e2e.Settle(t, b.Client(), "SET", "k", 2)
}

// Goal: fit gives a small cluster its voters although its first run was interrupted, and adds and
// removes a witness like any other node.
func TestFitWithWitness(t *testing.T) {
	t.Parallel()
	a, b, witness := e2e.StartClusterNode(t, 2000), e2e.StartClusterNode(t, 2000), e2e.StartClusterNode(t, 2000, "--cluster-witness", "yes")
	shard := a.Addr() + "," + b.Addr()
	e2e.SkeinCluster(t, true, "Name it with --witness", "fit", shard, witness.Addr())
	e2e.SkeinCluster(t, true, "is not a witness", "fit", "--witness", b.Addr(), a.Addr())
	for _, n := range []*proc.Node{a, b, witness} {
		n.Must("ACL", "SETUSER", "default", "-cluster|meet")
	}
	e2e.SkeinCluster(t, true, "NOPERM", "fit", "--witness", witness.Addr(), shard)
	for _, n := range []*proc.Node{a, b, witness} {
		n.Must("ACL", "SETUSER", "default", "+@all")
	}
	e2e.SkeinCluster(t, false, "", "fit", "--yes", "--witness", witness.Addr(), shard)
	proc.Wait(t, proc.Patience, "the witness to vote", func() string {
		if voters, err := b.Do("CLUSTER", "VOTERS"); !strings.Contains(fmt.Sprint(voters), witness.Text("CLUSTER", "MYID")) {
			return fmt.Sprint(voters, err)
		}
		return ""
	})
	e2e.SkeinCluster(t, false, "Remove", "fit", "--yes", "--shrink", shard)
	proc.WaitKnown(t, 2, a, b)
	e2e.Settle(t, a.Client(), "SET", "k", 1)
}

// Goal: add, status and replace treat a witness as one, and report on the cluster once it has its voters.
func TestWitnessIsAddedAndReplaced(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for a failure to be detected")
	}
	t.Parallel()
	a, b := e2e.StartClusterNode(t, 1000), e2e.StartClusterNode(t, 1000)
	first, second := e2e.StartClusterNode(t, 1000, "--cluster-witness", "yes"), e2e.StartClusterNode(t, 1000, "--cluster-witness", "yes")
	e2e.SkeinCluster(t, false, "cannot fail over", "create", "--no-safe-defaults", "--replicas", "1", a.Addr(), b.Addr())
	e2e.SkeinCluster(t, true, "without this flag", "add", "--replica-of", "auto", a.Addr(), first.Addr())
	if out := e2e.SkeinCluster(t, false, "as a witness", "add", a.Addr(), first.Addr()); strings.Contains(out, "cannot fail over") {
		t.Errorf("add has not waited for the voters:\n%s", out)
	}
	if out, _ := proc.Run(t, proc.ToolPatience, "", proc.Binary(t), "status", a.Addr()); !strings.Contains(out, first.Addr()+"  witness") {
		t.Errorf("status does not list the witness:\n%s", out)
	}
	id := first.Text("CLUSTER", "MYID")
	first.Kill()
	e2e.SkeinCluster(t, false, "as a witness", "replace", a.Addr(), id, second.Addr())
	if voters := fmt.Sprint(a.Do("CLUSTER", "VOTERS")); !strings.Contains(voters, second.Text("CLUSTER", "MYID")) {
		t.Errorf("the new witness does not vote: %s", voters)
	}
	a.Must("CLUSTER", "VOTERS", "PRIMARIES")
	proc.Wait(t, proc.Patience, "the advice to let the witness vote", func() string {
		if out, _ := proc.Run(t, proc.ToolPatience, "", proc.Binary(t), "status", a.Addr()); !strings.Contains(out, "and the witness vote") {
			return out
		}
		return ""
	})
}

// Goal: a running cluster gets a secret and then another, and admits only nodes that have it.
func TestClusterSecretIsSwitchedOnAndRotated(t *testing.T) {
	t.Parallel()
	nodes, _ := oneShard(t)
	for _, step := range [][2]string{{"", "first"}, {"first", "none"}, {"first", "second"}, {"second", "first"}, {"second", ""}} {
		for _, n := range nodes {
			n.Must("CONFIG", "SET", "cluster-secret", step[0], "cluster-secret-also", step[1])
		}
	}
	outdated, right := e2e.StartClusterNode(t, 2000, "--cluster-secret", "first"), e2e.StartClusterNode(t, 2000, "--cluster-secret", "second")
	for _, n := range []*proc.Node{outdated, right} {
		n.Must("CLUSTER", "MEET", "127.0.0.1", nodes[0].Port)
	}
	proc.Wait(t, proc.Patience, "the refusal in the log", func() string {
		if !strings.Contains(outdated.Log(), "failed authentication") {
			return "not there"
		}
		return ""
	})
	proc.WaitKnown(t, 4, append(nodes, right)...)
	e2e.Settle(t, nodes[0].Client(), "PUBLISH", "c", "m")
}
