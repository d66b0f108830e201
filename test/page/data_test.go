package page

import (
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
)

// A user logs in, writes keys in the console, and finds them in the other views. Markup in names and
// values stays text.
func TestData(t *testing.T) {
	b, _ := open(t, "--replicas", "0", "--", "--cluster-node-timeout", "60000")
	b.wait("all slots", `document.querySelectorAll("#band i:not(.down)").length === 3`)
	b.press("nav a", "Console")
	b.submit("#login-user", "nobody")
	b.see("#login-note", "WRONGPASS")
	b.submit("#login-user", "default")

	const lastReply = "#console-log pre:last-child:not(.typed)"
	run := func(line, reply string) {
		t.Helper()
		b.submit("#console-line", line)
		b.see(lastReply, reply)
	}
	run(`SET <u>name</u> "<u>value</u>\xe2\x80\x8f"`, "OK") // with a right-to-left mark
	run(`SELECT 99`, "out of range")
	run(`SET binary "a\x00\xff"`, "OK")
	run(`JSON.SET doc $ '{"id":9007199254740993,"<u>tags</u>":["a"],"7":"\":"}'`, "OK")
	run(`TS.ADD series 1700000000000 21.5`, "integer")
	run(`RPUSH list `+strings.Repeat("x ", 100)+"last", "101")
	run(`SETRANGE big:{b} 500000 x`, "500001") // both on the first shard
	run(`SETRANGE big:{bar} 500000 x`, "500001")
	run(`DBSIZE`, `\(integer\) 7`)
	run(`help get`, "GET key")
	run(`SET doomed 1`, "OK")
	for _, answer := range [][2]string{{"Cancel", "Cancelled"}, {"Run", `\(integer\) 1`}} {
		b.submit("#console-line", "DEL doomed")
		b.press("#confirm button", answer[0])
		b.see(lastReply, answer[1])
	}
	b.screenshot("console")
	b.with("#console-line", "", "e.focus()")
	b.do(chromedp.KeyEvent("hgeta\t"))
	b.see("#console-usage", "HGETALL key")

	b.press("nav a", "Keys")
	b.see("#keys-note", `Found 7 keys\.`)
	for _, step := range [][2]string{{"SET new 1", "8"}, {"PEXPIRE new 1", "7"}} {
		b.press("nav a", "Console")
		b.submit("#console-line", step[0])
		b.wait("its reply", `(document.querySelector("#confirm[open] #confirm-yes")?.click(), waiting === null)`)
		b.press("nav a", "Keys")
		b.see("#keys-note", "Found "+step[1]+" keys")
	}
	for _, db := range [][2]string{{"1.5", "whole number"}, {"0", "Found 7 keys"}} {
		b.with("#db", "", "e.value = '"+db[0]+"'; e.onchange()")
		b.see("#keys-note", db[1])
	}
	for _, key := range [][3]string{
		{"<u>name</u>", "pre", "<u>value</u>"},
		{"binary", ".hex", "61 00 ff"},
		{"doc", ".tree", `id: 9007199254740993.*<u>tags</u>.*"a".*7: "\\":"`},
		{"series", ".chart", "Value 21.5"},
		{"list", "table", "99x$"},
	} {
		b.press("#keys-result button", key[0])
		b.see("#value "+key[1], key[2])
		if key[0] == "list" {
			b.press("#value button", "Next")
			b.see("#value table", "Element100last$")
		}
		b.press("#value-close", "")
	}
	b.fitsPhone()

	b.press("nav a", "Memory")
	b.press("#memory-form button", "Analyze")
	b.see("#memory-note", "Scanned 7 keys")
	b.screenshot("memory")
	b.fitsPhone()
	b.press("#memory-result button", "^big:$")
	b.see("#keys-note", `Found 2 keys\.`)

	b.press("nav a", "Console")
	b.submit("#console-line", "FT.CREATE books PREFIX 1 book: SCHEMA title TEXT v VECTOR FLAT 6 TYPE FLOAT32 DIM 128 DISTANCE_METRIC L2")
	b.press("#confirm button", "Run")
	b.see(lastReply, "OK")
	b.submit("#console-line", "FT.CREATE films PREFIX 1 film: SCHEMA title TEXT")
	b.press("#confirm button", "Run")
	b.wait("its reply", `waiting === null`)
	run(`HSET book:{foo} title "<u>Moby</u> Dick"`, "1")
	run(`HSET book:{bar} title Emma v "`+strings.Repeat(`\x00\x00\xc0\x3e`, 128)+`"`, "2")
	run(`XADD jobs 1 task mail`, "1-0")
	run(`XGROUP CREATE jobs workers 0`, "OK")
	b.press("nav a", "Search")
	b.see("#indexes", `books.*HASH book:\*title TEXT`)
	choose := func(index string) {
		b.with("#search-index", index, `[...e.options].find(o => o.text === "`+index+`").selected = true; e.dispatchEvent(new Event("change"))`)
	}
	choose("books")
	b.submit("#search-query", "moby")
	b.see("#search-result", "Fieldsbook:{foo}title: <u>Moby</u> Dick$")
	b.do(chromedp.EmulateViewport(1280, 900))
	b.submit("#search-query", "*")
	b.see("#search-result", `v: \[0.375, .*128 dimensions`)
	b.screenshot("search")
	choose("films")
	b.wait("no results of the other index", `$("search-result").textContent + $("search-note").textContent === ""`)
	b.with("#db", "", "e.value = 1; e.onchange()")
	b.see("#search-note", "Database 1 has no search indexes")
	b.with("#db", "", "e.value = 0; e.onchange()")

	b.press("nav a", "Keys")
	b.submit("#keys-pattern", "jobs")
	b.press("#keys-result button", "jobs")
	b.see("#value table", "Last deliveredworkers001")
	b.screenshot("stream")
	b.press("#value-close", "")

	b.press("nav a", "Overview")
	b.press("#heat-by button", "Bytes")
	b.see("#plan code", "^skein cluster rebalance --by memory ")
	b.screenshot("heat")
	b.press("#heat-note a", "^3300$")
	b.see("#memory-result", `Largest keys of slot 3300.*big:\{b\}`)
	b.screenshot("slot")

	b.press("nav a", "Keys")
	b.see("#logout", "default")
	b.wait("the login form after logging out", `document.querySelector("#login").checkVisibility() || sessionStorage.session && document.querySelector("#logout").click()`)
}
