// Package terminal is what the tools share to write for people: Escape makes text from a server
// safe to show, and Progress shows how far a long job has come, on a terminal or in a log.
package terminal

import (
	"fmt"
	"os"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/term"
)

// Is reports whether a reader or writer is a terminal.
func Is(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// Escape returns s as one line that cannot move the cursor, change colors or reorder text.
// Control characters and invalid UTF-8 become \n, \r, \t, \a, \b or \xNN, as in redis-cli.
// Use it on everything that comes from a server: keys, values, client names, error messages.
func Escape(s string) string { return escape(s, "") }

// EscapeLines is Escape for text of several lines. It keeps line ends (LF or CRLF) and tabs.
func EscapeLines(s string) string { return escape(strings.ReplaceAll(s, "\r\n", "\n"), "\n\t") }

// EscapeJSON is Escape for compact JSON. It uses \uXXXX, so the value stays the same.
func EscapeJSON(s string) string {
	var b strings.Builder
	for _, r := range s {
		if isControl(r) {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

func isControl(r rune) bool {
	return unicode.In(r, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}

func escape(s, keep string) string {
	var b strings.Builder
	for len(s) > 0 {
		r, size := utf8.DecodeRuneInString(s)
		unsafe := r == utf8.RuneError && size == 1 || isControl(r)
		switch i := strings.IndexRune("\n\r\t\a\b", r); {
		case !unsafe || strings.ContainsRune(keep, r):
			b.WriteString(s[:size])
		case i >= 0:
			b.WriteString(`\` + "nrtab"[i:i+1])
		default:
			for _, c := range []byte(s[:size]) {
				fmt.Fprintf(&b, `\x%02x`, c)
			}
		}
		s = s[size:]
	}
	return b.String()
}
