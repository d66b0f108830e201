package page

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// conn is a client of one node.
type conn struct {
	t *testing.T
	net.Conn
	in *bufio.Reader
}

func dial(t *testing.T, port int) conn {
	t.Helper()
	c, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", port))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return conn{t, c, bufio.NewReader(c)}
}

// do returns the reply to a command, which must be a line or a string. An error fails the test.
func (c conn) do(args ...string) string {
	c.t.Helper()
	c.SetDeadline(time.Now().Add(patience))
	request := fmt.Sprintf("*%d\r\n", len(args))
	for _, arg := range args {
		request += fmt.Sprintf("$%d\r\n%s\r\n", len(arg), arg)
	}
	io.WriteString(c, request)
	line, err := c.in.ReadString('\n')
	if err != nil || line[0] == '-' {
		c.t.Errorf("%s: %q, %v", args[0], line, err)
		return ""
	}
	size, _ := strconv.Atoi(strings.TrimSpace(line[1:]))
	if line[0] != '$' || size < 0 {
		return line
	}
	text := make([]byte, size+len("\r\n"))
	io.ReadFull(c.in, text)
	return string(text)
}

// A user browses the keys of an idle cluster, which must show no load. Then clients wait for five causes at once.
func TestChartsShowTheLoadOfApplications(t *testing.T) {
	b, port := open(t, "--", "--cluster-node-timeout", "60000", "--cluster-safe-replica-timeout", "60000", "--appendfsync", "always",
		"--client-output-buffer-limit", "replica 1gb 1mb 600")
	browseIdleCluster(b, port)

	const causes = `document.querySelector('[aria-label="Mean latency by cause"] .readout')`
	b.wait("no line for a wait", causes+`.querySelectorAll("span").length === 1`)
	causeWaits(t, port)
	b.wait("a line for each cause", `/Append-only file.*Replicas.*Slowed writes.*Memory.*Other nodes/.test(`+causes+`.textContent)`)
	b.wait("no other lines", `!/Pauses|Values on disk/.test(`+causes+`.textContent)`)
	b.wait("a colour for each possible line", `await (async () => {
		const c = historyCharts.find(c => c.series.includes("run"));
		await c.show([[1], ...c.series.map(() => [1])]);
		const inks = [...c.element.querySelectorAll(".readout span")].map(e => getComputedStyle(e).color);
		return new Set(inks).size === c.series.length;
	})()`)
}

func browseIdleCluster(b *browser, port int) {
	filler := dial(b.t, port+proxyOffset)
	io.WriteString(filler, "HELLO 2 SETNAME skein-dashboard\r\nECHO named\r\n") // so that the whole history is idle
	for line := ""; line != "named\r\n"; {
		var err error
		line, err = filler.in.ReadString('\n')
		if err != nil {
			b.t.Fatal(err)
		}
	}
	for i := range 12 {
		filler.do("SET", fmt.Sprint("key", i), "value")
	}

	b.wait("all slots", `document.querySelectorAll("#band i:not(.down)").length === 3`) // a login needs a node that has answered
	b.press("nav a", "Keys")
	b.submit("#login-user", "default")
	b.press("#keys-result button", "key1")
	b.see("#value pre", "value")
	b.press("#value-close", "")

	// The page lists the keys again and again, until the history has a point that covers some of that.
	b.wait("a point while browsing", `await (async () => {
		window.busiest ??= 0;
		await ask("keys", keyQuery());
		window.began ??= Date.now() / 1000;
		busiest = Math.max(busiest, ...picture.nodes.filter(n => !n.replica).map(n => n.ops));
		window.past = await (await fetch("history")).json();
		return past.at.at(-1) > began + 1 && past.series.ops.at(-1) !== null;
	})()`)
	b.wait("no operations", `busiest === 0 || busiest`)
	b.wait("an empty history", `["ops", "p99", "hitRate", "run"].every(name => !past.series[name].some(Boolean)) || JSON.stringify(past.series)`)
	b.press("nav a", "Overview")
	b.wait("no latency and no hit rate", `[...document.querySelectorAll(".shard .metrics")].every(m => !/[µm]s|%/.test(m.textContent))`)
	b.press(fmt.Sprintf(`[data-addr="127.0.0.1:%d"]`, port), "")
	b.see("#node-body", "No commands yet")
	b.press("#close", "")

	if info := dial(b.t, port).do("INFO", "commandstats"); !strings.Contains(info, "cmdstat_scan:") {
		b.t.Errorf("INFO leaves out the dashboard's commands:\n%s", info)
	}
}

// causeWaits returns when the nodes have counted waits for their disks, replicas, the throttle, memory and another node.
func causeWaits(t *testing.T, port int) {
	// The first shard has the key b, and the second has c.
	first, replica, second := port, port+3, port+1
	until := func(port int, cause string, clients ...func()) {
		var over atomic.Bool
		var running sync.WaitGroup
		for _, client := range clients {
			running.Go(func() {
				for !over.Load() && !t.Failed() {
					client()
				}
			})
		}
		watch := dial(t, port)
		for start := time.Now(); !t.Failed() && !strings.Contains(watch.do("INFO", "waitstats"), "waithist_"+cause); time.Sleep(20 * time.Millisecond) {
			if time.Since(start) > patience {
				t.Errorf("no client has waited for the cause %s", cause)
			}
		}
		over.Store(true)
		running.Wait()
	}
	repeat := func(port int, args ...string) func() {
		c := dial(t, port)
		return func() { c.do(args...) }
	}

	until(first, "aof", repeat(first, "SET", "b", "v"))
	until(first, "replica", repeat(first, "SET", "b", "v"))
	until(second, "node", repeat(second+proxyOffset, "GET", "b"))

	cache := dial(t, second)
	cache.do("DEBUG", "POPULATE", "50000", "{c}")
	var used string
	_, memory, _ := strings.Cut(cache.do("INFO", "memory"), "used_memory:")
	fmt.Sscan(memory, &used)
	cache.do("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", used)
	until(second, "memory", repeat(second, "APPEND", "c", strings.Repeat("v", 64<<10)))

	// Together, the writers have more under way than the socket of a sleeping replica holds.
	clients := []func(){repeat(replica, "DEBUG", "SLEEP", "0.3")}
	for range 8 {
		clients = append(clients, repeat(first, "SET", "b", strings.Repeat("v", 2<<20)))
	}
	until(first, "throttle", clients...)
	dial(t, first).do("SET", "b", "v") // an interval without a command has no mean, even if a wait ends in it
	if t.Failed() {
		t.FailNow()
	}
}
