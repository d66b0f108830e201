package terminal

import (
	"strings"
	"testing"
	"time"
)

func TestEscape(t *testing.T) {
	for text, want := range map[string]string{
		"plain é 世界 \ufffd":    "plain é 世界 \ufffd",
		"a\x1b[2J\n\r\t\a\b":   `a\x1b[2J\n\r\t\a\b`,
		"\x00\x7f\xff\u009b2J": `\x00\x7f\xff\xc2\x9b2J`,
		"\u202egnp":            `\xe2\x80\xaegnp`,
	} {
		if got := Escape(text); got != want {
			t.Errorf("Escape(%q) = %q, want %q", text, got, want)
		}
	}
	if got, want := EscapeLines("a\tb\r\nc\rd\x1b\n"), "a\tb\nc\\rd\\x1b\n"; got != want {
		t.Errorf("EscapeLines = %q, want %q", got, want)
	}
}

func TestProgressOnATerminal(t *testing.T) {
	var b strings.Builder
	p := &Progress{w: &b, live: true}
	p.Status("one")
	p.Linef("key %s", "\x1b")
	p.Status("two")
	p.Done()
	p.Linef("end")
	if want := "\r\x1b[Kone\r\x1b[Kkey \\x1b\none\r\x1b[Ktwo\r\x1b[Kend\n"; b.String() != want {
		t.Errorf("printed %q, want %q", b.String(), want)
	}
}

func TestProgressInAPipe(t *testing.T) {
	var b strings.Builder
	p := NewProgress(&b)
	p.Interval = time.Hour
	p.Status("too early")
	p.Interval = 0
	p.Count(4, 4, "slots", time.Now())
	p.Done()
	if want := "4 of 4 slots\n"; b.String() != want {
		t.Errorf("printed %q, want %q", b.String(), want)
	}
}

func TestEscapeJSON(t *testing.T) {
	if got, want := EscapeJSON("\"é\u009b\x7f\u202e\""), `"é\u009b\u007f\u202e"`; got != want {
		t.Errorf("EscapeJSON = %q, want %q", got, want)
	}
}
