package terminal

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/term"
)

// Progress prints the messages of a tool together with a status line. On a terminal the status
// line stays below the messages and is redrawn in place. In a pipe or file it is an ordinary line
// that is printed now and then. Control characters are escaped. Any goroutine may use a Progress.
type Progress struct {
	// Interval is the shortest time between two status lines. Set it before the first Status.
	Interval time.Duration

	mu    sync.Mutex
	w     io.Writer
	live  bool
	line  string    // the status line that is on the terminal now
	shown time.Time // when a status line was last printed; zero before the first and after Done
}

const (
	redrawInterval = 100 * time.Millisecond
	logInterval    = 10 * time.Second
	eraseLine      = "\r\x1b[K"
	barWidth       = 30
)

// NewProgress returns a Progress that writes to w.
func NewProgress(w io.Writer) *Progress {
	if Is(w) && os.Getenv("TERM") != "dumb" {
		return &Progress{w: w, live: true, Interval: redrawInterval}
	}
	return &Progress{w: w, Interval: logInterval}
}

// Live reports whether the status line is redrawn in place.
func (p *Progress) Live() bool { return p.live }

// Linef prints a message as one line above the status line.
func (p *Progress) Linef(format string, args ...any) {
	io.WriteString(p, Escape(fmt.Sprintf(format, args...))+"\n")
}

// Write prints text above the status line. Text that does not end a line, such as a question,
// removes the status line.
func (p *Progress) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	text := EscapeLines(string(b))
	if p.line != "" {
		if !strings.HasSuffix(text, "\n") {
			p.line = ""
		}
		text = eraseLine + text + p.line
	}
	if _, err := io.WriteString(p.w, text); err != nil {
		return 0, err
	}
	return len(b), nil
}

// Status replaces the status line. Call it as often as you like: calls within Interval of the
// last line are ignored. A job that ends within Interval prints no status line into a pipe.
func (p *Progress) Status(line string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.shown.IsZero() && !p.live {
		p.shown = time.Now()
	}
	if time.Since(p.shown) < p.Interval {
		return
	}
	p.shown = time.Now()
	if !p.live {
		io.WriteString(p.w, Escape(line)+"\n")
		return
	}
	p.line = p.clip(Escape(line))
	io.WriteString(p.w, eraseLine+p.line)
}

// clip cuts a line to the width of the terminal, because a line that wraps cannot be erased.
func (p *Progress) clip(line string) string {
	if f, ok := p.w.(*os.File); ok {
		if width, _, err := term.GetSize(int(f.Fd())); err == nil && width > 1 {
			return fmt.Sprintf("%.*s", width-1, line)
		}
	}
	return line
}

// Count is Status for a job of known size that began at start. It shows "512 of 4096 slots", an
// estimate of the time left and, on a terminal, a bar.
func (p *Progress) Count(done, total int, unit string, start time.Time) {
	line := fmt.Sprintf("%d of %d %s", done, total, unit)
	if done > 0 && done < total {
		line += fmt.Sprintf(", %.0f s left", time.Since(start).Seconds()/float64(done)*float64(total-done))
	}
	if p.live && total > 0 {
		full := barWidth * min(max(done, 0), total) / total
		line = strings.Repeat("█", full) + strings.Repeat("░", barWidth-full) + " " + line
	}
	p.Status(line)
}

// Done removes the status line. A later Status begins a new job.
func (p *Progress) Done() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.line != "" {
		io.WriteString(p.w, eraseLine)
	}
	p.line, p.shown = "", time.Time{}
}
