package page

import (
	"bytes"
	"fmt"
	"image"
	"image/png"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

// TestPictures takes the pictures of docs/guides/dashboard.md, in about two minutes:
//
//	SKEIN_PICTURES=$PWD/docs/guides/dashboard SKEIN_BIN=$PWD/bin/skein go test -C test/page -run Pictures
func TestPictures(t *testing.T) {
	dir := os.Getenv("SKEIN_PICTURES")
	if dir == "" {
		t.Skip("SKEIN_PICTURES names no directory")
	}
	b, port := open(t, "--", "--cluster-node-timeout", "5000", "--maxmemory", "100mb", "--enable-debug-command", "yes")
	picture := func(name, first, last string) {
		t.Helper()
		b.saveRange(filepath.Join(dir, name+".png"), first, last)
	}
	b.do(chromedp.EmulateViewport(1280, 900)) // wide enough for three shards in a row
	b.see("#verdict.ok", "^Healthy")
	cli(t, port, shop(), "--pipe")
	cli(t, port, "", strings.Fields("FT.CREATE products ON JSON PREFIX 1 product: SCHEMA $.name AS name TEXT $.kind AS kind TAG $.price AS price NUMERIC")...)

	// The history needs time: first an even load, then commands that wait for a lock, and then a failover.
	b.press("header button", "Start test load")
	time.Sleep(30 * time.Second)
	for range 40 {
		cli(t, port, "", "DEBUG", "SLEEP", "0.2")
		time.Sleep(200 * time.Millisecond)
	}
	time.Sleep(20 * time.Second)
	cli(t, port+4, "", "CLUSTER", "FAILOVER")
	b.see("#marks .failover", "took over")
	time.Sleep(50 * time.Second)
	b.see("#verdict.ok", "^Healthy[^.]*\\.$")
	picture("overview", "header", "#shards")
	b.do(chromedp.EmulateViewport(1100, 1400))
	b.wait("charts that fit", `[...document.querySelectorAll("#charts canvas")].every(c => c.clientWidth > 300)`)
	picture("history", `[aria-label="History"]`, "#charts")
	b.press("header button", "Stop test load")

	b.press("#heat-by button", "Bytes")
	b.see("#plan code", "^skein cluster rebalance")
	picture("heat", "#slots", "#slots")

	b.press("nav a", "Memory")
	b.submit("#login-user", "default")
	b.press("#memory-form button", "Analyze")
	b.see("#memory-note", "They take about")
	picture("memory", "nav", "#memory-result")

	b.press("nav a", "Search")
	b.see("#indexes", "products")
	b.submit("#search-query", "leather boots @price:[100 110]")
	b.see("#search-result", "Leather")
	picture("search", "nav", "#search-result")

	b.press("nav a", "Console")
	for _, step := range [][2]string{{"DBSIZE", "integer"}, {"HGETALL user:1042", "plan"}, {"TTL session:7", "integer"}} {
		b.submit("#console-line", step[0])
		b.see("#console-log pre:last-child:not(.typed)", step[1])
	}
	b.do(chromedp.EmulateViewport(1100, 660))
	picture("console", "nav", "#console-form")

	b.press("nav a", "Keys")
	b.submit("#keys-pattern", "user:104?")
	b.see("#keys-note", "Found 10 keys")
	b.press("#keys-result button", "user:1042")
	b.see("#value table", "plan")
	picture("keys", "header", "#keys-result")
}

// saveRange saves the window, from the top of one element to the bottom of another, as a PNG file.
func (b *browser) saveRange(path, first, last string) {
	b.t.Helper()
	check := func(err error) {
		b.t.Helper()
		if err != nil {
			b.t.Fatal(err)
		}
	}
	const margin = 8
	edges, err := chromedp.Run(b.ctx, chromedp.Evaluate[[2]float64](fmt.Sprintf(
		`[document.querySelector(%q).getBoundingClientRect().top, document.querySelector(%q).getBoundingClientRect().bottom]`, first, last)))
	check(err)
	shot, err := chromedp.Run(b.ctx, chromedp.CaptureScreenshot())
	check(err)
	window, err := png.Decode(bytes.NewReader(shot))
	check(err)
	part := image.Rect(0, int(edges[0])-margin, window.Bounds().Dx(), int(edges[1])+margin)
	var file bytes.Buffer
	encoder := png.Encoder{CompressionLevel: png.BestCompression}
	check(encoder.Encode(&file, window.(interface {
		SubImage(image.Rectangle) image.Image
	}).SubImage(part)))
	check(os.WriteFile(path, file.Bytes(), 0o644))
}

// cli runs "skein cli" at a port, with input on its standard input.
func cli(t *testing.T, port int, input string, args ...string) {
	t.Helper()
	cmd := exec.Command(os.Getenv("SKEIN_BIN"), append([]string{"cli", "-p", fmt.Sprint(port)}, args...)...)
	cmd.Stdin = strings.NewReader(input)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("skein cli %v: %v\n%s", args, err, out)
	}
}

// shop returns the commands that store the made-up data of a shop. Its reports make the first shard the largest.
func shop() string {
	var commands strings.Builder
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(words ...string) string { return words[random.IntN(len(words))] }
	for i := range 20000 {
		fmt.Fprintf(&commands, "HSET user:%d name %s email user%[1]d@example.com plan %[3]s orders %d\n",
			i, pick("Ada", "Grace", "Linus", "Ken"), pick("free", "pro"), random.IntN(40))
	}
	for i := range 8000 {
		fmt.Fprintf(&commands, `SET session:%d '{"user":%d,"token":"%x","cart":[%s{}]}' EX %d`+"\n",
			i, random.IntN(20000), random.Uint64(), strings.Repeat(`{"product":17,"count":1},`, random.IntN(30)), 1800+random.IntN(80000))
	}
	for i := range 1000 {
		kind := pick("boots", "shoes", "jacket", "gloves")
		fmt.Fprintf(&commands, `JSON.SET product:%d $ '{"name":"%s %s %s","kind":"%[4]s","price":%d}'`+"\n",
			i, pick("Leather", "Light", "Warm", "Waterproof"), pick("hiking", "running", "city"), kind, 20+random.IntN(200))
	}
	for i := range 60000 {
		fmt.Fprintf(&commands, "RPUSH report:{%s}:orders 'order %d paid with card, shipped from the main warehouse'\n", pick("2018", "2021", "2024", "2025"), i)
	}
	return commands.String()
}
