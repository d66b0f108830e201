package cli

import (
	"io"
	"strings"
	"unicode/utf8"

	"github.com/reeflective/readline"
)

// queuedByte+b stands for the non-ASCII byte b in the editor's queue of keys, which holds runes
// and returns only their lowest byte. These runes are for private use.
const queuedByte = 0x10ff00

// insertText replaces the line editor's self-insert command, which would change what a user
// sends: it drops combining characters, and characters that a read of the terminal splits. It
// also redraws the line for each character of a long paste.
//
// insertText takes all input that has arrived, inserts it up to the next control character, and
// queues the rest again.
func insertText(editor *readline.Shell, tty io.Reader) {
	var input []byte
	for _, r := range editor.Keys.Caller() {
		if r&^0xff == queuedByte {
			input = append(input, byte(r))
		} else {
			input = utf8.AppendRune(input, r)
		}
	}
	for b, empty := editor.Keys.Pop(); !empty; b, empty = editor.Keys.Pop() {
		input = append(input, b)
	}
	for b := make([]byte, 1); endsInsideRune(input); input = append(input, b[0]) {
		if _, err := io.ReadFull(tty, b); err != nil {
			break
		}
	}
	text, rest := string(input), ""
	if after, ok := strings.CutPrefix(text, "\r\n"); ok { // the editor takes CRLF for one character
		text, rest = "", "\r"+after
	} else if _, first := utf8.DecodeRune(input); first > 0 {
		if i := strings.IndexFunc(text[first:], func(r rune) bool { return r < ' ' || r == 0x7f }); i >= 0 {
			text, rest = text[:first+i], text[first+i:]
		}
	}
	editor.History.SkipSave()
	editor.Cursor().InsertAt([]rune(text)...)
	keys := make([]rune, len(rest))
	for i := range keys {
		if keys[i] = rune(rest[i]); keys[i] >= utf8.RuneSelf {
			keys[i] += queuedByte
		}
	}
	editor.Keys.Feed(true, keys...)
}

func endsInsideRune(b []byte) bool {
	for i := len(b) - 1; i >= max(len(b)-utf8.UTFMax, 0); i-- {
		if utf8.RuneStart(b[i]) {
			return !utf8.FullRune(b[i:])
		}
	}
	return false
}
