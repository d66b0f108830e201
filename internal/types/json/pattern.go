package json

import (
	"bytes"
	"regexp"
	"regexp/syntax"
)

// Estimates of what package regexp allocates.
const (
	sourceBytes = 256      // to parse one byte of a pattern
	classBytes  = 64 << 10 // to parse a Unicode class, such as \pL
	stateBytes  = 512      // to compile and run one state
)

// pattern is the regular expression that an operator or a function has used last.
type pattern struct {
	source  []byte
	whole   bool           // it must match the whole string
	program *regexp.Regexp // nil if source is invalid
	states  int
	held    int // bytes that it counts for in the evaluator's budget
}

// matches reports whether a regular expression occurs in s. An invalid one matches nothing.
func (e *evaluator) matches(x *pattern, s, source []byte) bool {
	if x.source == nil || !bytes.Equal(source, x.source) {
		if x.source, x.program = source, nil; len(source) <= maxPathBytes {
			x.source = bytes.Clone(source) // a view could keep a copy of the document alive
			e.compile(x)
		}
	}
	e.work -= len(s) * x.states / visitBytes // in the worst case, each byte is tried in each state
	return x.program != nil && e.work >= 0 && x.program.Match(s)
}

// compile sets x.program, unless x.source is invalid or takes too much memory.
func (e *evaluator) compile(x *pattern) {
	classes := bytes.Count(x.source, []byte(`\p`)) + bytes.Count(x.source, []byte(`\P`))
	parsed := sourceBytes*len(x.source) + classBytes*classes
	if x.states, e.work = 0, e.work-len(x.source); !e.hold(&x.held, parsed) {
		return
	}
	tree, err := syntax.Parse(string(x.source), syntax.Perl)
	if err != nil {
		return
	}
	states, ranges := programSize(tree)
	if x.states, e.work = states, e.work-states; e.hold(&x.held, parsed+stateBytes*states+32*ranges) {
		source := string(x.source)
		if x.whole {
			source = "^(?:" + source + ")$"
		}
		x.program, _ = regexp.Compile(source)
	}
}

// programSize estimates how many states a pattern compiles to, and how many ranges of characters they test.
func programSize(re *syntax.Regexp) (states, ranges int) {
	states = 1
	if re.Op == syntax.OpLiteral {
		states = len(re.Rune)
	} else {
		ranges = len(re.Rune) / 2
	}
	for _, sub := range re.Sub {
		s, r := programSize(sub)
		states, ranges = states+s, ranges+r
	}
	if re.Op == syntax.OpRepeat {
		times := max(re.Min, re.Max, 1)
		return times * states, times * ranges
	}
	return states, ranges
}
