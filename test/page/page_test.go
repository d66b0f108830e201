// Package page opens the dashboard of "skein up" in a headless Chromium. It is a module of
// its own: the browser's driver is none of the server's libraries.
package page

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

// patience is how long anything may take on a slow machine.
const patience = 60 * time.Second

// up runs a cluster and returns the address of its page and the port of its first node.
func up(t *testing.T) (url string, port int) {
	t.Helper()
	bin := os.Getenv("SKEIN_BIN")
	if bin == "" {
		t.Skip("SKEIN_BIN names no program: make page")
	}
	port = freePorts(t, 6)
	dir := t.TempDir()
	cmd := exec.Command(bin, "up", "--port", fmt.Sprint(port), "--dir", dir, "--", "--cluster-node-timeout", "2000")
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Signal(syscall.SIGINT)
		cmd.Wait()
	})
	ready := make(chan string, 1)
	go func() {
		var text strings.Builder
		for s := bufio.NewScanner(out); s.Scan(); {
			text.WriteString(s.Text() + "\n")
			if u := regexp.MustCompile(`http://\S+`).FindString(s.Text()); u != "" {
				url = u
			}
			if strings.HasPrefix(s.Text(), "cluster is ready") {
				ready <- url
			}
		}
		select {
		case ready <- "":
			t.Log(text.String())
		default:
		}
	}()
	select {
	case url = <-ready:
	case <-time.After(patience):
	}
	if url == "" {
		t.Fatal("skein up does not get ready")
	}
	return url, port
}

// freePorts returns the first of n free ports, whose bus ports are free, too.
func freePorts(t *testing.T, n int) int {
	t.Helper()
	for first := 19000 + os.Getpid()%1000*6; first < 30000; first += n {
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
// after "Resume" the node as its replica. The buttons do not work without the token. If
// SKEIN_SCREENSHOTS names a directory, screenshots go there; recovered.png is docs/page.png.
func TestButtons(t *testing.T) {
	browser, err := exec.LookPath("chromium")
	if err != nil {
		t.Skip("there is no chromium: make tools installs it")
	}
	url, port := up(t)
	ctx, cancel := chromedp.NewExecAllocator(context.Background(), append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(browser), chromedp.NoSandbox)...)
	defer cancel()
	ctx, cancel = chromedp.NewContext(ctx)
	defer cancel()
	ctx, cancel = context.WithTimeout(ctx, 2*patience)
	defer cancel()
	if err := chromedp.Do(ctx, chromedp.EmulateViewport(1280, 760), chromedp.Navigate(url)); err != nil {
		t.Fatal(err)
	}
	wait := func(what, js string) time.Duration {
		t.Helper()
		start := time.Now()
		for last := ""; ; time.Sleep(20 * time.Millisecond) {
			got, err := chromedp.Run(ctx, chromedp.Evaluate[string]("String("+js+")"))
			if err == nil && got == "true" {
				return time.Since(start)
			}
			if last = fmt.Sprint(got, " ", err); time.Since(start) > patience {
				text, _ := chromedp.Run(ctx, chromedp.Evaluate[string]("document.body.innerText"))
				t.Fatalf("%s: %s after %v; the page says\n%s", what, last, patience, text)
			}
		}
	}
	screenshot := func(name string) {
		t.Helper()
		if dir := os.Getenv("SKEIN_SCREENSHOTS"); dir != "" {
			png, err := chromedp.Run(ctx, chromedp.CaptureScreenshot())
			if err == nil {
				err = os.WriteFile(filepath.Join(dir, name+".png"), png, 0o644)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	wait("a healthy cluster", `document.querySelector("#verdict.ok")?.textContent.startsWith("Healthy: 3 shards, 6 nodes")`)
	wait("three colours", `new Set([...document.querySelectorAll("#band i")].map(i => getComputedStyle(i).backgroundColor)).size === 3`)
	wait("no red shard", `[...document.querySelectorAll("#band i")].every(i => i.style.getPropertyValue("--hue") > 180 && i.style.getPropertyValue("--hue") < 330)`)
	if got, err := chromedp.Run(ctx, chromedp.Evaluate[string]("location.href")); err != nil || strings.Contains(got, "token") {
		t.Errorf("the token stays in the address: %s, %v", got, err)
	}

	first := fmt.Sprintf(`[data-addr="127.0.0.1:%d"]`, port)
	successor := fmt.Sprintf(`[data-addr="127.0.0.1:%d"]`, port+3)
	press := func(what string) {
		t.Helper()
		wait(what, `((b) => b && (b.click(), true))(`+what+`)`)
	}
	button := func(text string) {
		t.Helper()
		press("document.querySelector('" + first + "')")
		press("[...document.querySelectorAll('#node-buttons button')].find(b => b.textContent === '" + text + "')")
		press("document.querySelector('#close')")
	}
	press("[...document.querySelectorAll('header button')].find(b => b.textContent === 'Start test load')")
	wait("latency and hit rate", `[...document.querySelectorAll(".shard .metrics")].every(m => /[µm]s/.test(m.textContent) && /%/.test(m.textContent))`)
	press("document.querySelector('" + first + "')")
	wait("the node's details", `/p99.9.*SET/.test(document.querySelector("#node-body").textContent)`)
	screenshot("node")
	button("Pause")
	wait("the alarm", `document.querySelector("#verdict.alarm") !== null`)
	wait("a command that helps", `document.querySelector("#advice code")?.textContent.startsWith("skein ")`)
	screenshot("alarm")
	wait("the election in the timeline", `[...document.querySelectorAll('#events .key')].some(l => /has won the election.*the primary was silent for .*2 of 3 votes/.test(l.textContent))`)
	wait("the replica is the primary of the first slots", `!document.querySelector('`+successor+`').classList.contains('replica')`)
	button("Resume")
	wait("the paused node is back as its replica", `document.querySelector('`+first+`.replica') !== null && document.querySelector("#verdict.ok") !== null`)
	wait("the message is gone", `getComputedStyle(document.querySelector("#said")).opacity === "0"`)
	wait("the election in view", `(document.querySelector("#events").scrollTop = [...document.querySelectorAll("#events .key")].find(l => /has won the election/.test(l.textContent)).offsetTop - document.querySelector("#events").offsetTop - 165, true)`)
	screenshot("recovered")

	status, err := chromedp.Run(ctx, chromedp.Evaluate[float64](`fetch('do', {method: 'POST', body: '{"action": "kill", "node": "127.0.0.1:`+fmt.Sprint(port)+`"}'}).then(r => r.status)`, chromedp.EvalAwaitPromise))
	if err != nil || status != 403 {
		t.Errorf("a button without its token: %v, %v; want 403", status, err)
	}
}
