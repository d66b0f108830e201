// Package page opens the dashboard of "skein up" in a headless Chromium. It is a module of
// its own: the browser's driver is none of the server's libraries.
package page

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

// patience is how long anything may take on a slow machine.
const patience = 60 * time.Second

// proxyOffset is the distance from a node's port to its proxy port.
const proxyOffset = 6

// up runs a cluster and returns the address of its page, the port of its first node, and the process that serves the page.
func up(t *testing.T, args ...string) (url string, port int, server *os.Process) {
	t.Helper()
	bin := os.Getenv("SKEIN_BIN")
	if bin == "" {
		t.Skip("SKEIN_BIN names no program: make page")
	}
	port = freePorts(t, 2*proxyOffset)
	dir := t.TempDir()
	cmd := exec.Command(bin, append([]string{"up", "--port", fmt.Sprint(port), "--proxy-port", fmt.Sprint(port + proxyOffset), "--dir", dir}, args...)...)
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Signal(syscall.SIGCONT)
		cmd.Process.Signal(syscall.SIGINT)
		cmd.Wait()
	})
	defer time.AfterFunc(patience, func() { out.Close() }).Stop()
	text := ""
	for lines := bufio.NewScanner(out); !strings.Contains(text, "cluster is ready"); text += lines.Text() + "\n" {
		if !lines.Scan() {
			t.Fatalf("skein up does not get ready:\n%s", text)
		}
	}
	go io.Copy(io.Discard, out)
	return regexp.MustCompile(`http://\S+`).FindString(text), port, cmd.Process
}

// freePorts returns the first of n free ports, whose bus ports are free, too. All are below 32768, from
// where outgoing connections take their ports.
func freePorts(t *testing.T, n int) int {
	t.Helper()
	for first := 19000 + os.Getpid()%250*n; first < 22700; first += n {
		free := true
		for p := first; p < first+n && free; p++ {
			for _, port := range []int{p, p + 10000} {
				l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
				if err != nil {
					free = false
					break
				}
				l.Close()
			}
		}
		if free {
			return first
		}
	}
	t.Fatal("no free ports")
	return 0
}

// After "Pause", the dashboard shows the election and another primary for the same slots, and
// after "Resume" the node as its replica. The buttons do not work without the token.
func TestButtons(t *testing.T) {
	b, port := open(t, "--", "--cluster-node-timeout", "2000")
	b.see("#verdict.ok", "^Healthy: 3 shards, 6 nodes")
	b.wait("three colours", `new Set([...document.querySelectorAll("#band i")].map(i => getComputedStyle(i).backgroundColor)).size === 3`)
	b.wait("no red shard", `[...document.querySelectorAll("#band i")].every(i => i.style.getPropertyValue("--hue") > 180 && i.style.getPropertyValue("--hue") < 330)`)
	b.wait("an address without the token", `!location.href.includes("token")`)

	first := fmt.Sprintf(`[data-addr="127.0.0.1:%d"]`, port)
	successor := fmt.Sprintf(`[data-addr="127.0.0.1:%d"]`, port+3)
	b.press("header button", "Start test load")
	b.wait("latency and hit rate", `[...document.querySelectorAll(".shard .metrics")].every(m => /[µm]s/.test(m.textContent) && /%/.test(m.textContent))`)
	b.press(first, "")
	b.see("#node-body", "p99.9.*SET")
	b.screenshot("node")
	b.press("#node-buttons button", "Pause")
	b.press("#close", "")
	b.see("#events .key", "has won the election.*the primary was silent for .*2 of 3 votes")
	b.see("#verdict:not(.ok)", "")
	b.see("#advice code", "^skein ")
	b.see(successor+":not(.replica) ~ "+first, "was primary")
	b.wait("no shard for the former primary", `document.querySelectorAll(".shard").length === 3`)
	b.see("#marks .failover", fmt.Sprintf("%d took over from %d", port+3, port))
	b.screenshot("failover")
	b.press(first, "")
	b.press("#node-buttons button", "Resume")
	b.press("#close", "")
	b.see(first+".replica", "")
	b.see("#verdict.ok", "")
	b.see("#charts", `On primaries [1-9].*p50 \d.*p99 \d.*Used \d.*Found \d.*Keys 0.*Connected \d.*Largest \d`)

	b.fitsPhone()
	b.wait("event times on one line", `[...document.querySelectorAll("#events time")].every(e => { const r = new Range(); r.selectNodeContents(e); return r.getClientRects().length === 1 })`)
	b.wait("a button without its token is refused", `(await fetch('do', {method: 'POST', body: '{"action": "quiet"}'})).status === 403`)
}

// The panel of a node stays open while that is killed, replaced and started again. Then a whole shard is lost,
// and then the server of the page.
func TestPageShowsNoOldState(t *testing.T) {
	b, port := open(t, "--", "--cluster-node-timeout", "2000")
	b.see("#verdict", "^Healthy: 3 shards, 6 nodes")
	b.see(".shard h2", "slots: 0-546")
	node := func(i int) string { return fmt.Sprintf(`[data-addr="127.0.0.1:%d"]`, port+i) }
	b.see(node(3), "in sync")
	b.press(node(0), "")
	b.see("#node-name", "^Primary")
	b.press("#node-buttons button", "Kill")
	b.see("#node #said", "stays down")
	b.see("#node-name", "^Former primary")
	b.press("#node-buttons button", "Start")
	b.see("#node-name", "^Replica")
	b.see("#node-buttons button", "Promote")
	b.press("#close", "")

	for _, i := range []int{0, 3} {
		b.press(node(i), "")
		b.press("#node-buttons button", "Kill")
		b.press("#close", "")
	}
	b.see(node(1)+".alarm", "refusing")
	b.wait("no green node while none can serve", `[...document.querySelectorAll(".dot")].map(e => getComputedStyle(e)).every(s => ![s.backgroundColor, s.borderColor].includes(colour("ok")))`)
	b.do(chromedp.EmulateViewport(320, 800))
	b.wait("whole names on a small phone", `[...document.querySelectorAll(".node b")].every(e => e.scrollWidth <= e.clientWidth)`)
	b.wait("short labels", `[999_900, 1e6, 59e6].every(us => micros(us).length <= 7)`)

	b.wait("a new token in the address", `(location.hash = "token=new", true)`)
	b.wait("its use", `token === "new"`)

	const grey = `["band", "shards", "charts", "advice"].map(id => { for (let e = $(id); e; e = e.parentElement) if (getComputedStyle(e).filter.includes("grayscale(1)")) return true })`
	b.see(node(1), "")
	b.server.Signal(syscall.SIGSTOP) // it closes no connection, like a machine that has lost its power
	b.see("#verdict.alarm", "server does not answer")
	b.wait("a grey page", grey+".every(Boolean)")
	b.server.Signal(syscall.SIGCONT)
	b.wait("the colours again", "!"+grey+`.some(Boolean) && !$("verdict").textContent.includes("server does not answer")`)

	b.press(node(1), "")
	b.server.Signal(syscall.SIGINT)
	b.wait("a grey page", grey+".every(Boolean)")
	b.press("#node-buttons button", "Pause")
	b.see("#node #said", "server does not answer")
}
