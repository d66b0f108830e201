package page

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

// browser has the dashboard open. Its methods poll, so each condition must stay true until the test's
// next step. A passing state, such as the alarm before an election, can be missed.
type browser struct {
	t      *testing.T
	ctx    context.Context
	server *os.Process // of the dashboard
}

// open runs "skein up" with args, and opens its dashboard. It also returns the first node's port.
func open(t *testing.T, args ...string) (*browser, int) {
	t.Helper()
	path, err := exec.LookPath("chromium")
	if err != nil {
		t.Skip("there is no chromium: make tools installs it")
	}
	url, port, server := up(t, args...)
	ctx, cancel := chromedp.NewExecAllocator(context.Background(), append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path), chromedp.NoSandbox, chromedp.WSURLReadTimeout(patience))...)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewContext(ctx)
	t.Cleanup(cancel)
	ctx, cancel = context.WithTimeout(ctx, 4*patience)
	t.Cleanup(cancel)
	b := &browser{t, ctx, server}
	b.do(chromedp.EmulateViewport(1280, 900), chromedp.Navigate(url))
	return b, port
}

func (b *browser) do(steps ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	if err := chromedp.Do(b.ctx, steps...); err != nil {
		b.t.Fatal(err)
	}
}

// wait evaluates an expression until it is true.
func (b *browser) wait(what, js string) {
	b.t.Helper()
	for start := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		got, err := chromedp.Run(b.ctx, chromedp.Evaluate[string]("(async () => String("+js+"))()", chromedp.EvalAwaitPromise))
		if err == nil && got == "true" {
			return
		}
		if time.Since(start) > patience {
			text, _ := chromedp.Run(b.ctx, chromedp.Evaluate[string]("document.body.innerText"))
			b.t.Fatalf("%s: %s %v after %v; the page says\n%s", what, got, err, patience, text)
		}
	}
}

// with waits for a visible element whose text matches a pattern, and runs a statement on it, as e.
func (b *browser) with(selector, pattern, statement string) {
	b.t.Helper()
	b.wait(selector+" with "+pattern, fmt.Sprintf(`[...document.querySelectorAll(%q)].filter(e => e.checkVisibility() && new RegExp(%q, "s").test(e.textContent)).some(e => { %s; return true })`, selector, pattern, statement))
}

func (b *browser) see(selector, pattern string) {
	b.t.Helper()
	b.with(selector, pattern, "")
}

func (b *browser) press(selector, pattern string) {
	b.t.Helper()
	b.with(selector, pattern, "e.click()")
}

// submit fills in a field and sends its form.
func (b *browser) submit(selector, value string) {
	b.t.Helper()
	b.with(selector, "", fmt.Sprintf("e.value = %q; e.form.requestSubmit()", value))
}

func (b *browser) fitsPhone() {
	b.t.Helper()
	b.do(chromedp.EmulateViewport(375, 800))
	b.wait("no sideways scrolling on a phone", `document.documentElement.scrollWidth <= 375`)
}

// screenshot saves the window if SKEIN_SCREENSHOTS names a directory.
func (b *browser) screenshot(name string) {
	b.t.Helper()
	if dir := os.Getenv("SKEIN_SCREENSHOTS"); dir != "" {
		png, err := chromedp.Run(b.ctx, chromedp.CaptureScreenshot())
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, name+".png"), png, 0o644)
		}
		if err != nil {
			b.t.Fatal(err)
		}
	}
}
