package guides

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"unicode"
)

// root is the repository, seen from this package.
const root = "../.."

// An element is a line of prose, or a whole fenced block.
type element struct {
	line   int // of the prose, or of the opening fence; from 1
	fenced bool
	lang   string
	text   string // a block's text ends with a newline
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// parseMarkdown returns the elements of a page, without empty lines.
func parseMarkdown(text string) []element {
	var elements []element
	lines := strings.Split(text, "\n")
	for i := 0; i < len(lines); i++ {
		e := element{line: i + 1, text: strings.TrimSpace(lines[i])}
		if e.text == "" {
			continue
		}
		if lang, ok := strings.CutPrefix(e.text, "```"); ok {
			indent, _, _ := strings.Cut(lines[i], "```")
			e.fenced, e.lang, e.text = true, lang, ""
			for i++; i < len(lines) && strings.TrimSpace(lines[i]) != "```"; i++ {
				e.text += strings.TrimPrefix(lines[i], indent) + "\n"
			}
		}
		elements = append(elements, e)
	}
	return elements
}

var headingPattern = regexp.MustCompile(`^(#+) (.*)`)

// heading returns the level and title of a heading, or level 0 for anything else.
func (e element) heading() (level int, title string) {
	m := headingPattern.FindStringSubmatch(e.text)
	if e.fenced || m == nil {
		return 0, ""
	}
	return len(m[1]), m[2]
}

// anchor returns the name that GitHub gives to a heading.
func anchor(title string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == ' ':
			return '-'
		case r == '-' || r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r):
			return unicode.ToLower(r)
		}
		return -1
	}, title)
}
