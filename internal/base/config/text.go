package config

import (
	"bytes"

	"github.com/skeindb/skein/internal/base/textfile"
)

// cleanText returns the text of a file without the byte order marks of some
// editors, and without the zeros that a power loss can leave at the end. Line feeds separate
// its lines.
func cleanText(text []byte) []byte {
	text = fixLineEnds(textfile.DecodeJoined(text))
	if end := bytes.TrimRight(text, "\x00 \t\r\n"); bytes.IndexByte(text[len(end):], 0) >= 0 {
		return end
	}
	return text
}

// fixLineEnds replaces each carriage return that ends a line by itself with a line feed. Otherwise
// a comment would hide the directives after it. A carriage return inside quotes is part of a value.
func fixLineEnds(text []byte) []byte {
	text = bytes.Clone(text)
	for line := range bytes.Lines(text) {
		start := 0
		for i, c := range bytes.TrimRight(line, "\r\n") {
			if c != '\r' {
				continue
			}
			before := bytes.TrimSpace(line[start:i])
			if _, closed := SplitArgs(string(before)); closed || bytes.HasPrefix(before, []byte("#")) {
				line[i], start = '\n', i+1
			}
		}
	}
	return text
}
