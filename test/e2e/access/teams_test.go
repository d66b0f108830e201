package access

import (
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/test/e2e"
	"github.com/skeindb/skein/test/proc"
)

// These tests are about several teams that share a cluster.

const errFull = "max number of clients reached"

func dialTeam(t *testing.T, addr string, login ...string) e2e.Conn {
	t.Helper()
	raw, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { raw.Close() })
	conn := e2e.Conn{Conn: raw, In: resp.NewReader(raw)}
	for _, user := range login {
		conn.WantReply(t, "AUTH "+user+" secret", "OK")
	}
	return conn
}

func sharedShard(t *testing.T, args ...string) (primary, replica *proc.Node) {
	c := proc.FormShards(t, []int{1}, append(args, "--proxy-port", proc.OwnProxyPort, "--cluster-secret", strings.Repeat("s", 32))...)
	for _, n := range c.Nodes {
		n.Must("ACL", "SETUSER", "ann", "on", ">secret", "~*", "+@all")
		n.Must("ACL", "SETUSER", "batch", "on", ">secret", "~*", "+@all", "-@dangerous")
	}
	return c.Nodes[0], c.Nodes[1]
}

func TestLeakOfConnectionsKeepsOutNoCheckAndNoAdministrator(t *testing.T) {
	t.Parallel()
	_, n := sharedShard(t)
	inside := dialTeam(t, n.Addr(), "ann")
	for range 20 {
		dialTeam(t, n.ProxyAddr(), "batch")
	}
	inside.WantReply(t, "CONFIG SET maxclients 10", "OK")
	e2e.AwaitSkein(t, 1, "User batch has 20 of its connections", "status", n.Addr())
	stranger := dialTeam(t, n.Addr())
	stranger.WantReply(t, `AUTH "node login" nonsense`, "NODELOGIN")
	stranger.WantReply(t, "GET k", errFull)
	dialTeam(t, n.Addr(), "batch")
	inside.WantReply(t, "INFO userstats", "userstat_batch:connections=20,")
	inside.WantReply(t, "ACL SETUSER default resetpass >secret", "OK")

	for _, addr := range []string{n.Addr(), n.ProxyAddr()} {
		for _, work := range []string{"GET k", "SET k v", "PING", "SELECT 0", "SUBSCRIBE c", "MULTI", "EVAL return 0", "NOSUCH", "SYNC"} {
			conn := dialTeam(t, addr, "ann")
			conn.WantReply(t, work, errFull)
			conn.WantClosed(t, "INFO")
		}
	}
	if got := dialTeam(t, n.Addr()).Next(proc.Patience); !strings.Contains(got, errFull) {
		t.Errorf("a silent connection gets %q", got)
	}

	// Neither a flood of connections that only log in, nor one of administrators, keeps out the next.
	for i := range 1100 {
		if conn := dialTeam(t, n.Addr(), "ann"); i%20 == 0 {
			conn.WantReply(t, "CONFIG GET maxclients", "10")
		}
	}
	check := dialTeam(t, n.ProxyAddr())
	check.WantReply(t, "INFO proxy-health everything", "proxy_ready:yes")
	check.WantReply(t, "INFO server", "NOAUTH")
	limited := dialTeam(t, n.Addr(), "batch")
	limited.WantReply(t, "CONFIG SET maxclients 5000", "NOPERM")
	limited.WantReply(t, "PING", errFull)

	administrator := dialTeam(t, n.Addr(), "ann")
	administrator.WantReply(t, "CONFIG GET maxclients", "10")
	administrator.WantReply(t, "PING", "PONG")
	administrator.WantReply(t, "CONFIG SET maxclients 5000", "OK")
	administrator.WantReply(t, "DBSIZE", "0")
}

// The user probe may run no administrative command, so it never gets a PONG.
func TestFullNodeIsReadyUnlessItHasAnotherFault(t *testing.T) {
	t.Parallel()
	n, _ := sharedShard(t)
	inside := dialTeam(t, n.Addr(), "ann")
	inside.WantReply(t, "ACL SETUSER probe on >secret +info +ping +cluster|info +cluster|nodes", "OK")
	inside.WantReply(t, "CONFIG SET maxclients 1", "OK")
	_, proxyPort, _ := net.SplitHostPort(n.ProxyAddr())
	probe := func(exit int, want string) {
		for _, user := range []string{"ann", "probe"} {
			e2e.AwaitSkein(t, exit, want, "ping", "--ready", "--proxy-port", proxyPort, "--user", user, "--pass", "secret", n.Addr())
		}
	}
	probe(0, "PONG")
	inside.WantReply(t, "CONFIG SET maxmemory 1", "OK")
	probe(1, "OOM")
}

func TestFullNodeTellsWhyElseItRefuses(t *testing.T) {
	t.Parallel()
	n := proc.StartNode(t, proc.Skein(t), "--busy-reply-threshold", "10", "--save", "3600 1")
	inside, slow := dialTeam(t, n.Addr()), dialTeam(t, n.Addr())
	slow.WantReply(t, "PING", "PONG")
	inside.WantReply(t, "ACL SETUSER probe on >secret +info +ping", "OK")
	inside.WantReply(t, "ACL SETUSER blind on >secret +info", "OK")
	inside.WantReply(t, "CONFIG SET maxclients 1", "OK")
	as := func(user string, args ...string) []string {
		return append(args, "--user", user, "--pass", "secret", n.Addr())
	}
	e2e.AwaitSkein(t, 0, "PONG", as("probe", "ping", "--ready")...)
	e2e.AwaitSkein(t, 1, "may not run PING", as("blind", "ping", "--ready")...)

	io.WriteString(slow, "EVAL \"while true do end\" 0\r\n")
	e2e.AwaitSkein(t, 1, "BUSY", as("probe", "ping", "--ready")...)
	report := e2e.AwaitSkein(t, 2, "BUSY", as("probe", "status")...)
	if strings.Contains(report, "leaks") || strings.Index(report, "BUSY") > strings.Index(report, "maxclients") {
		t.Errorf("the script is not named as the cause:\n%s", report)
	}
	e2e.FollowAdvice(t, e2e.AwaitSkein(t, 2, "BUSY", "status", n.Addr()), "BUSY")
	slow.Next(proc.Patience)

	if err := os.MkdirAll(n.Path("dump.rdb/in-the-way"), 0o755); err != nil {
		t.Fatal(err)
	}
	inside.WantReply(t, "BGSAVE", "Background")
	e2e.AwaitSkein(t, 1, "MISCONF", as("probe", "ping", "--ready")...)
}

func startWithFiles(t *testing.T, files string, args ...string) *proc.Node {
	limited := proc.Skein(t)
	limited.Path, limited.Args = "sh", append([]string{"-c", "ulimit -n " + files + `; exec "$0" "$@"`, limited.Path}, limited.Args...)
	return proc.StartNode(t, limited, args...)
}

func TestAdministratorsLeaveFileDescriptorsForChecks(t *testing.T) {
	t.Parallel()
	for files, places := range map[string]int{"256": 2, "1024": 16} {
		n := startWithFiles(t, files)
		for dialTeam(t, n.Addr()).Do("PING") == "PONG" {
		}
		var administrators []e2e.Conn
		for range 40 {
			conn := dialTeam(t, n.Addr())
			conn.WantReply(t, "CONFIG GET port", fmt.Sprint(n.Port))
			administrators = append(administrators, conn)
		}
		e2e.AwaitSkein(t, 0, "PONG", "ping", "--ready", n.Addr())
		for _, conn := range administrators[40-places:] {
			conn.WantReply(t, "PING", "PONG")
		}
	}
}

func TestAdviceForMaxClientsHeedsTheFilesOfAReplica(t *testing.T) {
	t.Parallel()
	n := startWithFiles(t, "1024", "--maxclients", "150")
	replica := startWithFiles(t, "256", "--maxclients", "150", "--replicaof", "127.0.0.1", fmt.Sprint(n.Port))
	proc.WaitForSync(t, n, replica)
	for dialTeam(t, n.Addr()).Do("PING") == "PONG" {
	}
	report := e2e.AwaitSkein(t, 2, replica.Addr()+" has open files for only", "status", n.Addr())
	e2e.FollowAdvice(t, report, "refuses new connections")
	dialTeam(t, n.Addr()).WantReply(t, "PING", "PONG")
}

func TestAdviceSaysThatItNeedsThePassword(t *testing.T) {
	t.Parallel()
	n := proc.StartNode(t, proc.Skein(t))
	inside := dialTeam(t, n.Addr())
	inside.WantReply(t, "CONFIG SET maxmemory 1 requirepass hush", "OK")
	if report := e2e.AwaitSkein(t, 2, "REDISCLI_AUTH", "status", "-a", "hush", n.Addr()); strings.Contains(report, "hush") {
		t.Errorf("the report has the password:\n%s", report)
	}
}

// One pipeline names the client and sends its first command for another node.
func TestForwardedCommandsOfADashboardAreNoWaits(t *testing.T) {
	t.Parallel()
	_, n := sharedShard(t)
	waits := func() string { return client.Pairs(n.Info("waitstats")["waitstat_node"])["calls"] }
	before := waits()
	dashboard := dialTeam(t, n.ProxyAddr())
	io.WriteString(dashboard, "HELLO 2 SETNAME "+resp.DashboardName+"\r\nINCR k\r\n")
	dashboard.Next(proc.Patience)
	dashboard.Next(proc.Patience)
	dashboard.WantReply(t, "INCR k", "2")
	dashboard.WantReply(t, "INCR k", "3")
	dashboard.WantReply(t, "PING", "PONG")
	if after := waits(); after != before {
		t.Errorf("the waits for other nodes went from %q to %q", before, after)
	}
	dialTeam(t, n.ProxyAddr()).WantReply(t, "INCR k", "4")
	e2e.AwaitText(t, "true", func() string { return fmt.Sprint(waits() != before) })
}

// Replicas take places too, but connected_clients leaves them out.
func TestStatusSeesANodeThatIsFullWithItsReplicas(t *testing.T) {
	t.Parallel()
	n := proc.StartNode(t, proc.Skein(t), "--maxclients", "10")
	for range 2 {
		proc.WaitForSync(t, n, proc.StartNode(t, proc.Skein(t), "--replicaof", "127.0.0.1", fmt.Sprint(n.Port)))
	}
	for range 20 {
		dialTeam(t, n.Addr()).Do("PING")
	}
	e2e.AwaitSkein(t, 2, "CONFIG SET maxclients 20\n", "status", n.Addr())
}

// Under a low limit on open files, the node lowers maxclients until its clients can use up all descriptors.
func TestCheckGetsInWhenClientsHaveAllFileDescriptors(t *testing.T) {
	t.Parallel()
	n := startWithFiles(t, "256")
	for dialTeam(t, n.Addr()).Do("PING") == "PONG" {
	}
	for range 20 {
		e2e.AwaitText(t, "connected_clients", func() string { return dialTeam(t, n.Addr()).Do("INFO clients") })
	}

	// A higher maxclients makes no room.
	e2e.AwaitText(t, "OK", func() string { return dialTeam(t, n.Addr()).Do("CONFIG SET maxclients 300") })
	for range 10 {
		dialTeam(t, n.Addr()).Do("PING")
	}
	e2e.AwaitSkein(t, 0, "PONG", "ping", "--ready", n.Addr())
	report := e2e.AwaitSkein(t, 2, "refuses new connections: its limit on open files has room for only", "status", n.Addr())
	advised := regexp.MustCompile(`with maxclients (\d+) and a limit of (\d+) open files`).FindStringSubmatch(report)
	if advised == nil || strings.Contains(report, "run: ") {
		t.Fatalf("the advice does not say what works:\n%s", report)
	}
	restarted := startWithFiles(t, advised[2], "--maxclients", advised[1])
	for range 300 {
		dialTeam(t, restarted.Addr()).WantReply(t, "PING", "PONG")
	}
}

func TestChangesAreLoggedWithTheirUserAndAddress(t *testing.T) {
	t.Parallel()
	primary, replica := sharedShard(t)
	conn := dialTeam(t, replica.ProxyAddr(), "ann")
	conn.WantReply(t, "CONFIG SET maxmemory-policy nonsense", "ERR")
	conn.WantReply(t, "FT.DROPINDEX nonsense DD", "Unknown")
	for _, drop := range []string{"FT.DROPINDEX kept", "FT.DROPINDEX books DD", "FT.DROP films"} { // the first deletes no keys
		conn.WantReply(t, "FT.CREATE "+strings.Fields(drop)[1]+" SCHEMA title TEXT", "OK")
		conn.WantReply(t, drop, "OK")
	}
	for _, drop := range []string{"FT.DROPINDEX books DD", "FT.DROP films"} {
		e2e.AwaitText(t, fmt.Sprintf("User ann at %s ran %s in database 0\n", conn.LocalAddr(), drop), primary.Log)
	}
	for command, logged := range map[string]string{
		"FLUSHALL":                     "FLUSHALL",
		"FLUSHDB ASYNC":                "FLUSHDB ASYNC in database 0",
		"ACL SETUSER guest on >hush":   "ACL SETUSER guest",
		"ACL SETROLE readers ~hush":    "ACL SETROLE readers",
		"CONFIG SET masterauth hush":   "CONFIG SET masterauth (redacted)",
		"CONFIG SET slowlog-max-len 7": "CONFIG SET slowlog-max-len 7",
		`FUNCTION LOAD "#!lua name=l\nredis.register_function('hush', function() end)"`: `FUNCTION LOAD "#!lua name=l"`,
	} {
		if got := conn.Do(command); got != "OK" && got != "l" {
			t.Fatalf("%s: %s", command, got)
		}
		line := fmt.Sprintf("User ann at %s ran %s", conn.LocalAddr(), logged)
		e2e.AwaitText(t, line+"\n", func() string { return primary.Log() + replica.Log() })
		if n := strings.Count(fmt.Sprint(primary.Must("CLUSTER", "EVENTS", "COUNT", 1000), replica.Must("CLUSTER", "EVENTS", "COUNT", 1000)), line); n != 1 {
			t.Errorf("%d events say %q", n, line)
		}
	}

	proc.WaitForSync(t, primary, replica)
	if found := regexp.MustCompile(`.*(hush|nonsense|DROPINDEX kept).*`).FindString(primary.Log() + replica.Log()); found != "" {
		t.Errorf("a log has %q", found)
	}
	if strings.Contains(replica.Log(), "ran FLUSH") {
		t.Error("the replica names a user for what it has only repeated")
	}
}

func TestChangesAtOneNodeAreLogged(t *testing.T) {
	t.Parallel()
	n, _ := sharedShard(t, "--cluster-acl-sync", "yes", "--appendonly", "yes")
	conn := dialTeam(t, n.Addr(), "ann")
	conn.Do("CLUSTER DEFINITIONS SUMS")
	for _, c := range []struct{ logged, secret string }{
		{"CLUSTER DEFINITIONS SHARE user batch", ""},
		{"CLUSTER DEFINITIONS SET setting slowlog-max-len", " 77777"},
		{"CLUSTER DEFINITIONS RESET setting slowlog-max-len", ""},
		{"ACL SYNC", ""},
		{"DEBUG RELOAD", ""},
		{"DEBUG LOADAOF", ""},
		{"SHUTDOWN NOSAVE", ""},
	} {
		conn.Do(c.logged + c.secret)
		e2e.AwaitText(t, fmt.Sprintf("User ann at %s ran %s\n", conn.LocalAddr(), c.logged), n.Log)
	}
	if strings.Contains(n.Log(), "SUMS") {
		t.Error("the log has a command that changes nothing")
	}
}

func TestFailedShutdownIsNotLoggedAsRun(t *testing.T) {
	t.Parallel()
	n := proc.StartNode(t, proc.Skein(t))
	if err := os.MkdirAll(n.Path("dump.rdb/in-the-way"), 0o755); err != nil {
		t.Fatal(err)
	}
	conn := dialTeam(t, n.Addr())
	conn.WantReply(t, "SHUTDOWN SAVE", "Errors trying to SHUTDOWN")
	conn.Do("SHUTDOWN NOSAVE")
	e2e.AwaitText(t, "ran SHUTDOWN NOSAVE", n.Log)
	if strings.Contains(n.Log(), "ran SHUTDOWN SAVE") {
		t.Error("the log has the shutdown that failed")
	}
}

func TestFailoverThroughSentinelIsLogged(t *testing.T) {
	t.Parallel()
	primary, replica := sharedShard(t)
	proc.WaitForSync(t, primary, replica)
	conn := dialTeam(t, primary.Addr(), "ann")
	e2e.AwaitText(t, "OK", func() string { return conn.Do("SENTINEL FAILOVER mymaster") })
	e2e.AwaitText(t, fmt.Sprintf("User ann at %s ran SENTINEL FAILOVER mymaster", conn.LocalAddr()), primary.Log)
}

func TestUsageStaysWithItsUser(t *testing.T) {
	t.Parallel()
	n, _ := sharedShard(t)
	usage := func(user string) map[string]string { return client.Pairs(n.Info("userstats")["userstat_"+user]) }
	conn := dialTeam(t, n.Addr(), "batch")
	conn.WantReply(t, "SET k "+strings.Repeat("x", 50_000), "OK")
	conn.WantReply(t, `EVAL "for i = 1, 1e6 do end return 1" 0`, "1")
	conn.WantReply(t, "AUTH ann secret", "OK")
	batch, ann := usage("batch"), usage("ann")
	if batch["connections"] != "0" || batch["commands"] != "3" || len(batch["net_in"]) != 5 || len(batch["usec"]) < 3 || ann["connections"] != "1" || len(ann["net_in"]) > 2 {
		t.Errorf("batch has %v, ann %v", batch, ann)
	}

	conn.WantReply(t, "QUIT", "OK")
	e2e.AwaitText(t, "0 2", func() string { return usage("ann")["connections"] + " " + usage("ann")["commands"] })
	for i := range 150 {
		user := fmt.Sprint("u:", i)
		n.Must("ACL", "SETUSER", user, "on", ">secret")
		dialTeam(t, n.Addr(), user)
	}
	if rows := len(n.Info("userstats")); rows != 101 || usage("u%3A0")["connections"] != "1" || usage("other%20users")["connections"] != "53" {
		t.Errorf("%d rows; the first new user has %v, the others %v", rows, usage("u%3A0"), usage("other%20users"))
	}
	n.Must("CONFIG", "RESETSTAT")
	if len(usage("batch")) > 1 {
		t.Errorf("after a reset, batch has %v", usage("batch"))
	}
}

func TestMonitorThatDoesNotReadIsDisconnected(t *testing.T) {
	t.Parallel()
	n, _ := sharedShard(t)
	n.Must("CONFIG", "SET", "client-output-buffer-limit", "pubsub 1mb 0 0")
	for _, addr := range []string{n.Addr(), n.ProxyAddr()} {
		n.Must("CONFIG", "RESETSTAT")
		monitor := dialTeam(t, addr)
		monitor.WantReply(t, "MONITOR", "OK")
		monitor.WantReply(t, "UNSUBSCRIBE", "0") // which must not take the limit away
		for sent := 0; n.InfoInt("stats", "client_output_buffer_limit_disconnections") == 0; sent++ {
			n.Must("EXISTS", strings.Repeat("k", 100_000))
			if sent == 1000 {
				t.Fatalf("a monitor at %s is still connected after 100 MB", addr)
			}
		}
	}
}

// The commands add up to many times the limit. The client sends the next only when the monitor is less than half the limit behind.
func TestMonitorThatReadsStaysConnected(t *testing.T) {
	t.Parallel()
	n, _ := sharedShard(t)
	n.Must("CONFIG", "SET", "client-output-buffer-limit", "pubsub 1mb 0 0")
	const commands, ahead = 20_000, 400
	pipeline := strings.Repeat("EXISTS "+strings.Repeat("k", 1000)+"\r\n", ahead)
	for _, addr := range []string{n.Addr(), n.ProxyAddr()} {
		monitor, load := dialTeam(t, addr), dialTeam(t, n.Addr())
		monitor.WantReply(t, "MONITOR", "OK")
		for seen := 0; seen < commands; {
			io.WriteString(load, pipeline)
			for range ahead {
				load.Next(proc.Patience)
			}
			for goal := seen + ahead; seen < goal; {
				monitor.SetReadDeadline(time.Now().Add(proc.Patience))
				line, err := monitor.In.Next()
				if err != nil {
					t.Fatalf("a monitor at %s after %d commands: %v", addr, seen, err)
				}
				seen += strings.Count(line.Text(), "EXISTS")
			}
		}
		monitor.Close()
	}
}

func TestTeamOfTheGuideCannotChangeTheScriptsOfOthers(t *testing.T) {
	t.Parallel()
	guide, err := os.ReadFile("../../../docs/guides/security.md")
	if err != nil {
		t.Fatal(err)
	}
	rules := regexp.MustCompile(`ACL SETUSER shop on .*`).Find(guide)
	if rules == nil {
		t.Fatal("the guide does not create the user shop")
	}

	c := proc.FormShards(t, []int{0}, "--proxy-port", proc.OwnProxyPort)
	n := c.Nodes[0]
	dialTeam(t, n.Addr()).WantReply(t, string(rules)+" >secret", "OK")
	const library = `"#!lua name=theirs\nredis.register_function('f', function() return '%s' end)"`
	dialTeam(t, n.Addr()).WantReply(t, "FUNCTION LOAD "+fmt.Sprintf(library, "intact"), "theirs")
	script := n.Text("SCRIPT", "LOAD", "return 'intact'")

	for _, addr := range []string{n.Addr(), n.ProxyAddr()} {
		shop := dialTeam(t, addr, "shop")
		for _, command := range []string{"FUNCTION LOAD REPLACE " + fmt.Sprintf(library, "replaced"), "FUNCTION DELETE theirs", "FUNCTION FLUSH", "FUNCTION RESTORE payload FLUSH",
			"FUNCTION KILL", "SCRIPT FLUSH", "SCRIPT KILL", "SCRIPT DEBUG SYNC", "ACL SETUSER shop +function"} {
			shop.WantReply(t, command, "NOPERM")
		}
		shop.WantReply(t, "FCALL f 0", "intact")
		shop.WantReply(t, "EVALSHA "+script+" 0", "intact")
		shop.WantReply(t, `EVAL "return redis.call('SET', KEYS[1], 'v')" 1 shop:k`, "OK")
	}
}
