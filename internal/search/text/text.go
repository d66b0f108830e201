// Package text turns text into the terms of a search index, and compares terms with patterns.
// text.go splits text into words, stem.go finds their stems, and pattern.go has wildcards and edit distances.
package text

import (
	"bytes"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/skeindb/skein/internal/search/schema"
)

var separators = func() (is [256]bool) {
	for _, c := range []byte(" \t\r\n,./(){}[]:;~!@#$%^&*-=+|'`\"<>?") {
		is[c] = true
	}
	return is
}()

// IsSeparator reports whether c ends a word, unless a backslash precedes it.
func IsSeparator(c byte) bool { return separators[c] }

// NextWord returns the bounds of the first word in s[from:]. They are equal if there is none.
func NextWord(s []byte, from int) (start, end int) {
	for start = from; start < len(s) && separators[s[start]]; {
		start++
	}
	for end = start; end < len(s) && !separators[s[end]]; end++ {
		if s[end] == '\\' && end+1 < len(s) {
			end++
		}
	}
	return start, end
}

// AppendWord appends a word as it is indexed: folded, without escapes and control characters.
func AppendWord(dst, word []byte) []byte {
	for i := 0; i < len(word); i++ {
		c := word[i]
		if c == '\\' && i+1 < len(word) {
			i++
			c = word[i]
		} else if c < ' ' || c == '\\' {
			continue
		}
		switch {
		case c >= utf8.RuneSelf:
			_, n := utf8.DecodeRune(word[i:])
			dst = AppendFolded(dst, word[i:i+n])
			i += n - 1
		case 'A' <= c && c <= 'Z':
			dst = append(dst, c+'a'-'A')
		default:
			dst = append(dst, c)
		}
	}
	return dst
}

// AppendLower appends s in lower case. Bytes that are not UTF-8 stay as they are.
func AppendLower(dst, s []byte) []byte { return appendMapped(dst, s, unicode.ToLower) }

// CompareLower orders two strings as AppendLower writes them.
func CompareLower(a, b string) int {
	for a != "" && b != "" {
		x, n := utf8.DecodeRuneInString(a)
		y, m := utf8.DecodeRuneInString(b)
		if x == utf8.RuneError || y == utf8.RuneError {
			return bytes.Compare(AppendLower(nil, []byte(a)), AppendLower(nil, []byte(b)))
		} else if x, y = unicode.ToLower(x), unicode.ToLower(y); x != y {
			return int(x - y)
		}
		a, b = a[n:], b[m:]
	}
	return len(a) - len(b)
}

// AppendFolded is AppendLower, but also unifies the lower-case letters that share a capital, such as σ and the final ς.
func AppendFolded(dst, s []byte) []byte { return appendMapped(dst, s, fold) }

func fold(r rune) rune {
	if r >= utf8.RuneSelf && r != 'ı' { // in Turkish, that is another letter than i
		r = unicode.ToUpper(r)
	}
	return unicode.ToLower(r)
}

func appendMapped(dst, s []byte, mapping func(rune) rune) []byte {
	for len(s) > 0 {
		r, n := utf8.DecodeRune(s)
		if r == utf8.RuneError {
			dst = append(dst, s[:n]...)
		} else {
			dst = utf8.AppendRune(dst, mapping(r))
		}
		s = s[n:]
	}
	return dst
}

// Lower is AppendLower for strings.
func Lower(s string) string { return string(AppendLower(make([]byte, 0, 64), []byte(s))) }

// Fold is AppendFolded for strings.
func Fold(s string) string { return string(AppendFolded(make([]byte, 0, 64), []byte(s))) }

// Contains reports whether a folded word is among the stop words or synonyms of a definition, which are in lower case.
func Contains(words []string, word string) bool {
	return slices.ContainsFunc(words, func(w string) bool { return strings.EqualFold(w, word) })
}

var defaultStopWords = []string{
	"a", "an", "and", "are", "as", "at", "be", "but", "by", "for", "if", "in", "into", "is", "it", "no", "not", "of",
	"on", "or", "such", "that", "the", "their", "then", "there", "these", "they", "this", "to", "was", "will", "with",
}

// StopWords returns the words that an index leaves out. The caller must not change them.
func StopWords(def *schema.Index) []string {
	if def.CustomStopWords {
		return def.StopWords
	}
	return defaultStopWords
}

// Synonyms returns the other members of the synonym groups that a word is in, sorted.
func Synonyms(def *schema.Index, word string) (others []string) {
	for _, group := range def.Synonyms {
		if Contains(group, word) {
			for _, w := range group {
				others = append(others, Fold(w))
			}
		}
	}
	slices.Sort(others)
	return slices.DeleteFunc(slices.Compact(others), func(s string) bool { return s == word })
}
