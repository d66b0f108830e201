// Package dialogue reads and checks text files of requests and their replies:
//
//	# A comment.
//	> SET k "two words\x00" EX 100
//	+OK
//	> MGET k nokey
//	["two words\x00", $-1]
//	! time +1500
//
// A request is split as redis-cli splits a line. Its reply follows on one line: strings quoted,
// integers as :1, errors as -ERR ..., nulls as $-1, *-1 or _, aggregates as [..], ~[..] (set),
// %{k: v} (map), >[..] (push).
//
// The test that runs a file gives a meaning to its directives, which begin with "! ", and to the
// marks '~', '!' and '+', which may follow the '>' of a request.
package dialogue

import (
	"bytes"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/resp"
)

// File is a dialogue.
type File struct {
	Path  string
	Steps []Step
	end   string // the comments after the last step
}

// Step is a request or a directive.
type Step struct {
	Line      int
	Mark      byte // ' ' for a request without one
	Argv      [][]byte
	Directive string   // without "! "; empty for a request
	Want      []string // the lines of the reply
	text      string   // the step's own line, and the comments before it
}

// Read parses a file.
func Read(t testing.TB, path string) *File {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	f, comments := &File{Path: path}, ""
	for i, line := range strings.Split(strings.TrimSuffix(string(b), "\n"), "\n") {
		s := Step{Line: i + 1, text: comments + line + "\n"}
		switch {
		case line == "" || line[0] == '#':
			comments = s.text
			continue
		case strings.HasPrefix(line, "! "):
			s.Directive = line[2:]
		case line[0] == '>':
			s.Mark, s.Argv = parseRequest(line)
			if len(s.Argv) == 0 {
				t.Fatalf("%s:%d: bad request %q", path, s.Line, line)
			}
		case len(f.Steps) == 0:
			t.Fatalf("%s:%d: reply without request", path, s.Line)
		default:
			last := &f.Steps[len(f.Steps)-1]
			last.Want = append(last.Want, line)
			continue
		}
		f.Steps, comments = append(f.Steps, s), ""
	}
	f.end = comments
	return f
}

// parseRequest returns no words if the line is malformed.
func parseRequest(line string) (mark byte, argv [][]byte) {
	if len(line) < 2 || !strings.Contains(" ~!+", line[1:2]) {
		return 0, nil
	}
	words, ok := resp.SplitWords([]byte(line[2:]))
	if !ok {
		return 0, nil
	}
	for _, w := range words {
		argv = append(argv, bytes.Clone(w))
	}
	return line[1], argv
}

// Check gives each step to answer, and compares the lines that it returns with those in the file.
// With update, it writes them into the file instead.
func (f *File) Check(t testing.TB, update bool, answer func(*Step) []string) {
	t.Helper()
	var out strings.Builder
	for i := range f.Steps {
		s := &f.Steps[i]
		got := answer(s)
		if !update && !slices.Equal(got, s.Want) {
			t.Errorf("%s:%d: %q\n got %s\nwant %s", f.Path, s.Line, s.Argv, strings.Join(got, "\n     "), strings.Join(s.Want, "\n     "))
		}

		out.WriteString(s.text)
		for _, line := range got {
			out.WriteString(line + "\n")
		}
	}

	if update {
		if err := os.WriteFile(f.Path, []byte(out.String()+f.end), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// Show prints a reply on one line. With sorted, the elements of its aggregates are in a fixed order.
func Show(r resp.Reply, sorted bool) string {
	switch {
	case r.Null && r.Kind == resp.Null:
		return "_"
	case r.Null:
		return string(rune(r.Kind)) + "-1"
	}
	switch r.Kind {
	case resp.Bulk:
		return strconv.Quote(string(r.Str))
	case resp.Verbatim:
		return "=" + r.Ext + strconv.Quote(string(r.Str))
	case resp.Bool:
		return "#" + strconv.FormatBool(r.Int != 0)[:1]
	case resp.Array, resp.Set, resp.Push:
		var s []string
		for _, e := range r.Elems {
			s = append(s, Show(e, sorted))
		}
		if sorted {
			slices.Sort(s)
		}
		return strings.TrimPrefix(string(rune(r.Kind)), "*") + "[" + strings.Join(s, ", ") + "]"
	case resp.Map:
		var s []string
		for i := 0; i+1 < len(r.Elems); i += 2 {
			s = append(s, Show(r.Elems[i], false)+": "+Show(r.Elems[i+1], sorted))
		}
		if sorted {
			slices.Sort(s)
		}
		return "%{" + strings.Join(s, ", ") + "}"
	}
	return string(rune(r.Kind)) + r.Text()
}
