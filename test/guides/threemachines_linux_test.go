package guides

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
)

var deb = flag.String("deb", "", "the absolute path of the Debian package for TestThreeMachines")

// TestThreeMachines runs each block of the guide as it is written, with the real package, Redis
// and HAProxy. Between the blocks it does what the text asks of the reader. A queue runs
// throughout, and must lose no job.
func TestThreeMachines(t *testing.T) {
	if *deb == "" || os.Getuid() != 0 {
		t.Skip("needs root and the Debian package: make package-test T=ThreeMachines")
	}
	steps := parseGuide(t, root+"/docs/guides/three-machines.md")[0].steps
	// next returns the guide's next block, which must contain this text.
	next := func(text string) (st step) {
		t.Helper()
		if len(steps) == 0 || !strings.Contains(steps[0].script, text) {
			t.Fatalf("the next block of the guide lacks %q", text)
		}
		st, steps = steps[0], steps[1:]
		return st
	}
	var edits edits
	run := func(st step, on ...*machine) {
		for _, m := range on {
			runStep(t, m.shell, st, &edits)
		}
	}
	const tls = " --tls --cacert /etc/skein/ca.crt "

	add := newNetwork(t)
	node1, node2, node3, redis, app := add("10.0.0.1"), add("10.0.0.2"), add("10.0.0.3"), add("10.0.0.9"), add("10.0.0.20")
	nodes := []*machine{node1, node2, node3}
	redis.do("export REDISCLI_AUTH=my-password; redis-server --requirepass my-password --repl-diskless-sync-delay 0 >redis.log &")
	redis.until("redis-cli -e PING")
	redis.do(`seq 500 | sed 's/.*/SET page:& & EX 86400/' | redis-cli -n 1 >/dev/null
		seq 1000 | sed 's/.*/HSET session:& user &/' | redis-cli -n 2 >/dev/null`)
	q := &queue{host: app}
	q.start("10.0.0.9:6379", "0")
	q.runs("on Redis")

	run(next("settings.conf"), app)
	run(next("openssl"), app)
	install, configure := next("apt install"), next("systemctl restart")
	startNode := func(m *machine) {
		t.Cleanup(func() {
			if t.Failed() {
				log, _ := m.run("ip -brief address show eth0; tail -n 30 /var/log/skein/skein.log")
				t.Log(log)
			}
		})
		m.do(fmt.Sprintf("cp %q %q/{settings.conf,ca.crt,tls.crt,tls.key} .", *deb, app.home()))
		run(install, m)
		m.do("systemctl start skein") // as the package does under systemd
		m.until("skein ping --ready")
		run(configure, m)
		m.until("skein ping" + tls)
	}
	for _, m := range nodes {
		startNode(m)
	}
	run(next("cluster create"), node3)
	run(next("haproxy"), app)
	run(next("redis-cli"), app)
	app.do("export REDISCLI_AUTH=my-password")

	app.until(`exec 5<>/dev/tcp/10.0.0.2/9121; printf 'GET /metrics HTTP/1.0\r\n\r\n' >&5; grep -x 'redis_up 1' <&5`)

	run(pressingEnter(next("skein import")), node3)
	q.stop()
	q.start("127.0.0.1:6380", "0")
	redis.do("redis-cli SHUTDOWN")
	q.runs("after the import")

	run(next("skein-backup"), node3)
	node3.until("grep Archiving skein-backup-follow.log")

	// As in a power failure, the primary's connections fall silent and are not closed.
	node3.do("skein cli -h 10.0.0.1" + tls + "ROLE | grep -x master")
	node1.do("ip link set eth0 down; systemctl kill --signal=KILL skein")
	q.runs("without the first primary")
	node1.do("ip link set eth0 up; systemctl start skein")
	status := next("skein status")
	run(status, node3)

	// The health check must notice a node that HAProxy reaches, but the other nodes do not.
	app.until("grep 'skein/node1 is' haproxy.log | tail -n 1 | grep 'is UP'")
	node1.do("ip route add blackhole 10.0.0.2/31")
	app.until("grep 'skein/node1 is' haproxy.log | tail -n 1 | grep 'is DOWN'")
	app.until("for i in 1 2 3 4 5 6; do timeout 5 redis-cli -e -p 6380 -n 4 INCR probes; done")
	q.runs("beside a node that is cut off")
	node1.do("ip route del blackhole 10.0.0.2/31")
	run(status, node3)

	app.do("redis-cli -e -p 6380 -n 2 FLUSHDB")
	node3.until("skein backup log /var/backups/skein FLUSHDB | grep '^[0-9].*FLUSHDB'")
	run(next("skein restore"), node3)
	app.do("redis-cli -p 6380 -n 2 HGET session:7 user | grep -x 7; redis-cli -p 6380 -n 1 DBSIZE | grep -x 500")
	q.runs("after the restore")

	for _, m := range nodes {
		m.do("systemctl restart skein")
		run(status, node3)
		q.runs("after a restart")
	}
	q.stop()
	q.check("0")

	// The backup has followed the queue through all of this.
	node3.do("export NOW=$(date -u -d '2 seconds' +%FT%TZ)")
	node3.until("skein restore --yes --to $NOW --database 0 --into 5" + tls + "/var/backups/skein 10.0.0.3:6379")
	q.check("5")

	// The queue moves to an unsharded database, and keeps running while a second shard is added.
	q.start("127.0.0.1:6380", "0")
	q.runs("before the second shard")
	run(pressingEnter(next("skein cluster unshard")), node3)
	q.stop()
	q.start("127.0.0.1:6380", "3")
	run(next("CLIENT UNPAUSE"), node3)
	run(next("openssl"), app)
	for _, ip := range []string{"10.0.0.4", "10.0.0.5", "10.0.0.6"} {
		startNode(add(ip))
	}
	app.do("openssl s_client -connect 10.0.0.6:6380 -CAfile ca.crt -verify_ip 10.0.0.6 -verify_return_error -brief </dev/null")
	run(next("skein cluster rebalance"), node3)
	q.runs("on two shards")
	app.do(`sed -i -e '/use-server/d' -e '/^backend skein-primary/,$d' /etc/haproxy/haproxy.cfg
		for n in 4 5 6; do echo "    server node$n 10.0.0.$n:6380"; done >>/etc/haproxy/haproxy.cfg
		systemctl restart haproxy`)
	q.runs("through all six nodes")
	app.until("for i in 1 2 3 4 5 6; do redis-cli -p 6380 -n 1 DBSIZE | grep -x 500; done")
	q.stop()
	q.check("3")

	node3.do("export NOW=$(date -u -d '2 seconds' +%FT%TZ)")
	node3.until("skein restore --yes --to $NOW --database 1 --into 6 --replace" + tls + "/var/backups/skein 10.0.0.3:6379 | grep 'Restored 500 keys'")

	if len(steps) > 0 {
		t.Errorf("the block in line %d of the guide was not run", steps[0].line)
	}
	edits.apply(t)
}

// pressingEnter returns a step with an import, in which the reader presses Enter when the target is in sync.
func pressingEnter(st step) step {
	st.script = "rm -f import.log; {\n" + st.script +
		"} < <(until grep -qs Enter import.log; do sleep 1; done; echo) >import.log 2>&1 || { cat import.log; false; }; cat import.log"
	return st
}
