package lua

import "strings"

// matcher matches Lua patterns: characters and classes, each perhaps with * + - or ?,
// captures, balanced pairs %bxy, frontiers %f[set], and back references %1. The rest of a
// pattern is matched by a call within that of the item before it, so that the item can
// give back characters. So calls are nested as deep as the pattern has such items,
// up to maxMatchDepth.
type matcher struct {
	t        *Thread
	src, pat string
	depth    int // nested calls of match
	level    int // captures that have begun
	caps     [maxCaptures]struct{ from, size int }
}

const (
	maxMatchDepth = 200_000 // about 40 MB of stack; Redis crashes at 300,000

	maxCaptures = 32
	unfinished  = -1
	aPosition   = -2
)

func (m *matcher) begin(t *Thread, src, pat string) { m.t, m.src, m.pat, m.depth = t, src, pat, 0 }

// match matches the pattern from p on at s. It returns where the match ends, or -1 if
// there is none.
func (m *matcher) match(s, p int) int {
	for {
		m.t.pass()
		if p == len(m.pat) {
			return s
		}
		switch m.pat[p] {
		case '(':
			if p+1 < len(m.pat) && m.pat[p+1] == ')' {
				return m.open(s, p+2, aPosition)
			}
			return m.open(s, p+1, unfinished)
		case ')':
			return m.close(s, p+1)
		case '$':
			if p+1 == len(m.pat) {
				if s == len(m.src) {
					return s
				}
				return -1
			}
		case '%':
			if p+1 < len(m.pat) {
				switch c := m.pat[p+1]; {
				case c == 'b':
					if s = m.balance(s, p+2); s < 0 {
						return -1
					}
					p += 4
					continue
				case c == 'f':
					p += 2
					if p >= len(m.pat) || m.pat[p] != '[' {
						m.t.Errorf("missing '[' after '%%f' in pattern")
					}
					end := m.classEnd(p)
					var before, now byte
					if s > 0 {
						before = m.src[s-1]
					}
					if s < len(m.src) {
						now = m.src[s]
					}
					if m.inSet(before, p, end-1) || !m.inSet(now, p, end-1) {
						return -1
					}
					p = end
					continue
				case isDigit(c):
					if s = m.again(s, c); s < 0 {
						return -1
					}
					p += 2
					continue
				}
			}
		}
		end := m.classEnd(p)
		one := s < len(m.src) && m.single(m.src[s], p, end)
		next := byte(0)
		if end < len(m.pat) {
			next = m.pat[end]
		}
		switch next {
		case '?':
			if one {
				if r := m.nested(s+1, end+1); r >= 0 {
					return r
				}
			}
			p = end + 1
		case '*', '+':
			if !one {
				if next == '+' {
					return -1
				}
				p = end + 1
				continue
			}
			n := 1
			for s+n < len(m.src) && m.single(m.src[s+n], p, end) {
				n++
				m.t.pass()
			}
			least := 0
			if next == '+' {
				least = 1
			}
			for ; n >= least; n-- {
				if r := m.nested(s+n, end+1); r >= 0 {
					return r
				}
			}
			return -1
		case '-':
			for {
				if r := m.nested(s, end+1); r >= 0 {
					return r
				}
				if s >= len(m.src) || !m.single(m.src[s], p, end) {
					return -1
				}
				s++
			}
		default:
			if !one {
				return -1
			}
			s, p = s+1, end
		}
	}
}

// nested is match for the rest of a pattern, called from within match.
func (m *matcher) nested(s, p int) int {
	if m.depth++; m.depth > maxMatchDepth {
		m.depth = 0
		m.t.Errorf("pattern too complex")
	}
	end := m.match(s, p)
	m.depth--
	return end
}

// classEnd returns the end of the class that begins at p.
func (m *matcher) classEnd(p int) int {
	c := m.pat[p]
	p++
	switch c {
	case '%':
		if p >= len(m.pat) {
			m.t.Errorf("malformed pattern (ends with '%%')")
		}
		return p + 1
	case '[':
		if p < len(m.pat) && m.pat[p] == '^' {
			p++
		}
		for first := true; first || p >= len(m.pat) || m.pat[p] != ']'; first = false {
			if p >= len(m.pat) {
				m.t.Errorf("malformed pattern (missing ']')")
			}
			if p++; m.pat[p-1] == '%' && p < len(m.pat) {
				p++
			}
		}
		return p + 1
	}
	return p
}

// single reports whether c belongs to the class pat[p:end].
func (m *matcher) single(c byte, p, end int) bool {
	switch m.pat[p] {
	case '.':
		return true
	case '%':
		return inClass(c, m.pat[p+1])
	case '[':
		return m.inSet(c, p, end-1)
	}
	return m.pat[p] == c
}

// inSet is single for a set. last is the position of its ].
func (m *matcher) inSet(c byte, p, last int) bool {
	in := true
	if p++; m.pat[p] == '^' {
		in = false
		p++
	}
	for ; p < last; p++ {
		switch {
		case m.pat[p] == '%':
			if p++; inClass(c, m.pat[p]) {
				return in
			}
		case p+2 < last && m.pat[p+1] == '-':
			if m.pat[p] <= c && c <= m.pat[p+2] {
				return in
			}
			p += 2
		case m.pat[p] == c:
			return in
		}
	}
	return !in
}

// inClass reports whether c belongs to the class %class.
func inClass(c, class byte) bool {
	set := classes[class|0x20]
	if set == 0 || !isAlpha(class) {
		return class == c
	}
	return (kinds[c]&set != 0) == (class >= 'a')
}

// classes has a bit for each letter that names a class. kinds has, for each character,
// the bits of the classes that it belongs to.
var classes, kinds = func() (classes, kinds [256]uint16) {
	for i, in := range []func(c byte) bool{
		func(c byte) bool { return c != '_' && isAlpha(c) },
		func(c byte) bool { return c < ' ' || c == 0x7f },
		isDigit,
		func(c byte) bool { return c >= 'a' && c <= 'z' },
		func(c byte) bool { return c > ' ' && c < 0x7f && (c == '_' || !isAlpha(c) && !isDigit(c)) },
		isSpace,
		func(c byte) bool { return c >= 'A' && c <= 'Z' },
		func(c byte) bool { return c != '_' && isAlpha(c) || isDigit(c) },
		func(c byte) bool { return isDigit(c) || c|0x20 >= 'a' && c|0x20 <= 'f' },
		func(c byte) bool { return c == 0 },
	} {
		classes["acdlpsuwxz"[i]] = 1 << i
		for c := range 256 {
			if in(byte(c)) {
				kinds[c] |= 1 << i
			}
		}
	}
	return classes, kinds
}()

// skip returns the first position from s on where the pattern from p on may match,
// judging by its first character, or -1 if there is none.
func (m *matcher) skip(s, p int) int {
	if p >= len(m.pat) || strings.IndexByte("^$*+?.([%-)", m.pat[p]) >= 0 || p+1 < len(m.pat) && strings.IndexByte("*?-", m.pat[p+1]) >= 0 {
		return s
	}
	if i := strings.IndexByte(m.src[s:], m.pat[p]); i >= 0 {
		return s + i
	}
	return -1
}

func (m *matcher) balance(s, p int) int {
	if p+1 >= len(m.pat) {
		m.t.Errorf("unbalanced pattern")
	}
	if s >= len(m.src) || m.src[s] != m.pat[p] {
		return -1
	}
	open, end := m.pat[p], m.pat[p+1]
	depth := 1
	for s++; s < len(m.src); s++ {
		m.t.pass()
		switch m.src[s] {
		case end:
			if depth--; depth == 0 {
				return s + 1
			}
		case open:
			depth++
		}
	}
	return -1
}

func (m *matcher) open(s, p, size int) int {
	if m.level >= maxCaptures {
		m.t.Errorf("too many captures")
	}
	m.caps[m.level].from, m.caps[m.level].size = s, size
	m.level++
	r := m.nested(s, p)
	if r < 0 {
		m.level--
	}
	return r
}

func (m *matcher) close(s, p int) int {
	i := m.level - 1
	for i >= 0 && m.caps[i].size != unfinished {
		i--
	}
	if i < 0 {
		m.t.Errorf("invalid pattern capture")
	}
	m.caps[i].size = s - m.caps[i].from
	r := m.nested(s, p)
	if r < 0 {
		m.caps[i].size = unfinished
	}
	return r
}

// again matches the text that a capture has matched.
func (m *matcher) again(s int, digit byte) int {
	i := int(digit) - '1'
	if i < 0 || i >= m.level || m.caps[i].size == unfinished {
		m.t.Errorf("invalid capture index")
	}
	c := m.caps[i]
	if c.size >= 0 && strings.HasPrefix(m.src[s:], m.src[c.from:c.from+c.size]) {
		return s + c.size
	}
	return -1
}

// capture returns capture i of a match. If there are no captures, the first one is the
// whole match.
func (m *matcher) capture(i, from, end int) Value {
	if i >= m.level {
		if i != 0 {
			m.t.Errorf("invalid capture index")
		}
		return m.t.part(m.src, from, end)
	}
	switch c := m.caps[i]; c.size {
	case unfinished:
		m.t.Errorf("unfinished capture")
		return Nil
	case aPosition:
		return Int(c.from + 1)
	default:
		return m.t.part(m.src, c.from, c.from+c.size)
	}
}

// captures appends all captures. If there are none and whole is set, it appends the whole
// match.
func (m *matcher) captures(out []Value, from, end int, whole bool) []Value {
	n := m.level
	if n == 0 && whole {
		n = 1
	}
	for i := range n {
		out = append(out, m.capture(i, from, end))
	}
	return out
}
