package array

import (
	"bytes"
	"fmt"
	"math"
	"regexp"
	"strings"

	"github.com/skeindb/skein/internal/base/glob"
	"github.com/skeindb/skein/internal/command"
)

// The limits of ARGREP, as in Redis.
const (
	maxPredicates = 250
	maxRegexp     = 2048
)

type predicateKind uint8

const (
	matchExact predicateKind = iota
	matchPart
	matchGlob
	matchRegexp
)

type predicate struct {
	kind predicateKind
	text []byte
	re   *regexp.Regexp
}

// query is the arguments of ARGREP after its range.
type query struct {
	predicates              []predicate
	all, withValues, noCase bool
	limit                   int64
	folded                  []byte // a value in lower case
}

func (q *query) parse(args *command.Args) {
	add := func(kind predicateKind) {
		if len(q.predicates) == maxPredicates {
			args.Fail(fmt.Sprintf("ERR too many predicates, maximum is %d", maxPredicates))
		}
		q.predicates = append(q.predicates, predicate{kind: kind, text: args.Next()})
	}
	for q.limit = math.MaxInt64; args.More(); {
		switch {
		case args.Is("exact"):
			add(matchExact)
		case args.Is("match"):
			add(matchPart)
		case args.Is("glob"):
			add(matchGlob)
		case args.Is("re"):
			add(matchRegexp)
		case args.Is("and"):
			q.all = true
		case args.Is("or"):
			q.all = false
		case args.Is("withvalues"):
			q.withValues = true
		case args.Is("nocase"):
			q.noCase = true
		case args.Is("limit"):
			q.limit = parseLimit(args)
		default:
			args.Syntax()
		}
	}
	if len(q.predicates) == 0 {
		args.Syntax()
	}
	for i := range q.predicates {
		switch p := &q.predicates[i]; {
		case p.kind == matchRegexp:
			var fault string
			if p.re, fault = compile(p.text, q.noCase); fault != "" {
				args.Fail(fault)
				return
			}
		case q.noCase && p.kind != matchGlob:
			p.text = appendLower(nil, p.text)
		}
	}
}

// compile compiles a regular expression, or returns the error reply.
func compile(pattern []byte, noCase bool) (re *regexp.Regexp, fault string) {
	switch {
	case len(pattern) == 0:
		return nil, "ERR regular expression is empty"
	case len(pattern) > maxRegexp:
		return nil, fmt.Sprintf("ERR regular expression is too long, maximum is %d bytes", maxRegexp)
	}
	var text strings.Builder
	if text.WriteString("(?s)"); noCase {
		text.WriteString("(?i)")
	}
	for i := 0; i < len(pattern); i++ {
		c := pattern[i]
		text.WriteByte(c)
		if c != '\\' || i+1 == len(pattern) {
			continue
		}
		i++
		switch c = pattern[i]; {
		case c == '<' || c == '>': // the start or end of a word
			c = 'b'
		case '1' <= c && c <= '9':
			return nil, "ERR regular expression backreferences are not supported"
		}
		text.WriteByte(c)
	}
	re, err := regexp.Compile(text.String())
	if err != nil {
		return nil, "ERR invalid regular expression: " + strings.TrimPrefix(err.Error(), "error parsing regexp: ")
	}
	return re, ""
}

// appendLower appends text with its ASCII letters in lower case.
func appendLower(dst, text []byte) []byte {
	for _, c := range text {
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		dst = append(dst, c)
	}
	return dst
}

func (q *query) matches(value []byte) bool {
	plain := value
	if q.noCase {
		q.folded = appendLower(q.folded[:0], value)
		plain = q.folded
	}
	for i := range q.predicates {
		var ok bool
		switch p := &q.predicates[i]; p.kind {
		case matchExact:
			ok = bytes.Equal(plain, p.text)
		case matchPart:
			ok = bytes.Contains(plain, p.text)
		case matchGlob:
			ok = glob.Match(p.text, value, q.noCase)
		default:
			ok = p.re.Match(value)
		}
		if ok != q.all {
			return ok
		}
	}
	return q.all
}

func argrep(c *command.Ctx) {
	for i := 2; i < 4; i++ {
		if end := string(c.Argv[i]); end != "-" && end != "+" && !validIndexes(c, c.Argv[i:i+1], 1) {
			return
		}
	}
	var q query
	args := c.ArgsFrom(4)
	if q.parse(args); !args.Done() {
		return
	}
	a, ok := find(c)
	if !ok {
		return
	}
	bound := func(i int) uint64 {
		if string(c.Argv[i]) == "+" {
			return max(a.length(), 1) - 1
		}
		return indexAt(c, i) // 0 for "-"
	}
	var s scratch
	mark, n := c.Defer(), int64(0)
	a.each(bound(2), bound(3), func(index uint64, e cell) bool {
		value := a.text(e, &s)
		if !q.matches(value) {
			return true
		}
		if q.withValues {
			replyPair(c, index, value)
		} else {
			replyIndex(c, index)
		}
		n++
		return n < q.limit
	})
	c.EndArray(mark, int(n))
}
