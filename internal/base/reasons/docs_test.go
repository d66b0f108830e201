package reasons

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Goal: an operator finds every code in the manual, and no code that does not exist.
// The page is written by hand, because the code does not know the remedies.
func TestManualListsEveryCode(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/reasons.md")
	if err != nil {
		t.Fatal(err)
	}

	var listed []string
	quoted := regexp.MustCompile("`([a-z-]+)`")
	for line := range strings.Lines(string(page)) {
		if row, isRow := strings.CutPrefix(line, "| "); isRow {
			firstCell, _, _ := strings.Cut(row, "|")
			for _, match := range quoted.FindAllStringSubmatch(firstCell, -1) {
				listed = append(listed, match[1])
			}
		}
	}

	for _, name := range names[None+1:] {
		if !slices.Contains(listed, name) {
			t.Errorf("reasons.md has no row for %s", name)
		}
	}
	for _, name := range listed {
		if Parse(name) == None {
			t.Errorf("reasons.md lists %s, which is not a code", name)
		}
	}
}
