package text

import "unicode/utf8"

// MatchWildcard reports whether s matches a pattern in which * stands for any text, ? for one character,
// and a backslash escapes. O(len(pattern) * len(s)).
func MatchWildcard(pattern string, s []byte) bool {
	p, i, afterStar, retry := 0, 0, -1, 0
	for i < len(s) {
		if p < len(pattern) {
			switch c := pattern[p]; {
			case c == '*':
				p++
				afterStar, retry = p, i
				continue
			case c == '?':
				_, n := utf8.DecodeRune(s[i:])
				p, i = p+1, i+n
				continue
			case c == '\\' && p+1 < len(pattern):
				p++
			}
			if pattern[p] == s[i] {
				p, i = p+1, i+1
				continue
			}
		}
		if afterStar < 0 {
			return false
		}
		_, n := utf8.DecodeRune(s[retry:])
		retry += n
		p, i = afterStar, retry
	}
	for p < len(pattern) && pattern[p] == '*' {
		p++
	}
	return p == len(pattern)
}

// Fuzzy finds the words within a Levenshtein distance of one word. It is fastest when they come in
// order, because it keeps the rows of the distance matrix for the prefix that they share.
type Fuzzy struct {
	word, previous []rune
	limit          int
	skipTo         []byte
	rows           []int // one for each prefix of previous, of len(word)+1 cells
}

// NewFuzzy returns a Fuzzy for at most limit edits.
func NewFuzzy(word string, limit int) *Fuzzy {
	f := &Fuzzy{word: []rune(word), limit: limit}
	for i := range len(f.word) + 1 {
		f.rows = append(f.rows, i)
	}
	return f
}

// Match reports whether s is near enough.
func (f *Fuzzy) Match(s []byte) bool {
	ok, _ := f.match(s)
	return ok
}

// Skip looks at the start of a word, which may be padded with zeros. If no such word can match, it returns a
// greater string, no longer than start, before which none can. Otherwise it returns nil.
func (f *Fuzzy) Skip(start []byte) []byte {
	_, n := f.match(start)
	if n == 0 || start[n-1] == 0 {
		return nil
	}
	c, depth := start[n-1], len(f.previous)
	next := c + 1
	if c < utf8.RuneSelf { // no edit is left, so only a character that continues the word can do better
		next = 0xff
		row := f.rows[depth*(len(f.word)+1):]
		for i := max(depth-f.limit, 0); i < min(depth+f.limit+1, len(f.word)); i++ {
			if r := f.word[i]; r > rune(c) && row[i] <= f.limit {
				next = min(next, byte(min(r, utf8.RuneSelf)))
			}
		}
	}
	f.skipTo = append(append(f.skipTo[:0], start[:n-1]...), next)
	return f.skipTo
}

// match also returns the length of a prefix of s that no match begins with, or 0.
func (f *Fuzzy) match(s []byte) (ok bool, hopeless int) {
	width, depth := len(f.word)+1, 0
	for at := 0; at < len(s); depth++ {
		r, n := utf8.DecodeRune(s[at:])
		if at += n; depth < len(f.previous) && f.previous[depth] == r {
			continue
		}
		for f.previous = f.previous[:depth]; len(f.rows) < (depth+2)*width; {
			f.rows = append(f.rows, f.limit+1) // cells far from the diagonal keep this value
		}
		above, row, least := f.rows[depth*width:], f.rows[(depth+1)*width:], depth+1
		row[0] = least
		for i := max(depth-f.limit, 0); i < min(depth+f.limit+1, len(f.word)); i++ {
			replace := above[i]
			if f.word[i] != r {
				replace++
			}
			row[i+1] = min(replace, row[i]+1, above[i+1]+1)
			least = min(least, row[i+1])
		}
		if least > f.limit {
			if r == utf8.RuneError { // these bytes may begin a valid character in another word
				return false, 0
			}
			return false, at
		}
		f.previous = append(f.previous, r)
	}
	return f.rows[(depth+1)*width-1] <= f.limit, 0
}
