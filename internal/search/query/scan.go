package query

import (
	"strings"

	"github.com/skeindb/skein/internal/search/text"
)

// A scanner reads a query. There are no tokens, because what a character means depends on the clause.
type scanner struct {
	src string
	at  int
}

// operators are the separators that have a meaning. The others count as spaces.
const operators = `(){}[]:;~@$%*-|"`

func isLetter(c byte) bool { return c > ' ' && c != 0x7f && !text.IsSeparator(c) }
func isDigit(c byte) bool  { return '0' <= c && c <= '9' }

// ahead returns the byte n places on, or 0 beyond the end.
func (s *scanner) ahead(n int) byte {
	if s.at+n < len(s.src) {
		return s.src[s.at+n]
	}
	return 0
}

func (s *scanner) sees(prefix string) bool { return strings.HasPrefix(s.src[s.at:], prefix) }

func (s *scanner) skipSpaces() {
	for s.at < len(s.src) && s.src[s.at] <= ' ' {
		s.at++
	}
}

// adjacent consumes token if it comes next.
func (s *scanner) adjacent(token string) bool {
	if !s.sees(token) {
		return false
	}
	s.at += len(token)
	return true
}

// accept consumes spaces, and token if it follows them.
func (s *scanner) accept(token string) bool {
	s.skipSpaces()
	return s.adjacent(token)
}

func (s *scanner) expect(token string) {
	if !s.accept(token) {
		s.syntaxError()
	}
}

// keyword consumes a word in any case, if it comes next.
func (s *scanner) keyword(word string) bool {
	s.skipSpaces()
	start := s.at
	if strings.EqualFold(s.letters(), word) {
		return true
	}
	s.at = start
	return false
}

func (s *scanner) syntaxError() {
	var near []byte // the last word that begins at or before the error
	for src, from := []byte(s.src), 0; ; {
		start, end := text.NextWord(src, from)
		if start == end || start > s.at {
			Fail("Syntax error at offset %d near %.64s", s.at, near)
		}
		near, from = src[start:end], end
	}
}

// letters consumes a word, which may be empty, and returns it without escapes.
func (s *scanner) letters() string {
	start := s.at
	for ; isLetter(s.ahead(0)); s.at++ {
		if s.ahead(0) == '\\' && s.at+1 < len(s.src) {
			s.at++
		}
	}
	return unescape(s.src[start:s.at])
}

func unescape(s string) string {
	if !strings.Contains(s, `\`) {
		return s
	}
	out := make([]byte, 0, len(s))
	for i := 0; i < len(s); i++ {
		if s[i] == '\\' && i+1 < len(s) && (!isLetter(s[i+1]) || s[i+1] == '\\' || s[i+1] == '_') {
			i++
		}
		out = append(out, s[i])
	}
	return string(out)
}

// closingQuote returns the position of the partner of the quote at from, or -1.
func (s *scanner) closingQuote(from int) int {
	for i := from + 1; i < len(s.src); i++ {
		switch s.src[i] {
		case '\\':
			i++
		case s.src[from]:
			return i
		}
	}
	return -1
}

// quoted consumes a string in quotes and returns its content, with escapes.
func (s *scanner) quoted() string {
	start, end := s.at+1, s.closingQuote(s.at)
	if end < 0 {
		s.syntaxError()
	}
	s.at = end + 1
	return s.src[start:end]
}
