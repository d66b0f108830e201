// Package mutants holds small patches, each of which removes one safeguard from Skein. They test the
// tests: each names a fault scenario or a Go test that passes without the patch and must fail with it.
//
// A patch is the output of git diff for one file, below a description and two fields:
//
//	The target claims the slots before its append-only file is synced.
//
//	Scenario: move-power-loss-after-claim
//	Check: lost
//
//	--- a/internal/cluster/migration/byslot/importer.go
//	+++ b/internal/cluster/migration/byslot/importer.go
//	@@ ...
//
// In place of the two fields, a patch can name a unit or process test by its folder and its function:
//
//	Test: internal/tools/archive TestRetentionOfSingleBackups
//
// Line numbers are ignored. The old lines of each hunk must occur exactly once in the file, so a
// patch survives changes elsewhere, and never lands in the wrong place.
package mutants

import (
	"embed"
	"errors"
	"fmt"
	"strings"
)

//go:embed *.patch
var patches embed.FS

// Mutant is a patch, with what catches it.
type Mutant struct {
	Name     string // of the patch, without the extension
	Scenario string // in test/fault/testdata
	Check    string // that must fail
	Folder   string // of Test, from the root of the repository
	Test     string // the function that must fail, if there is no Scenario
	File     string // from the root of the repository
	hunks    []hunk
}

type hunk struct{ old, new string }

// All returns the mutants, sorted by name.
func All() ([]Mutant, error) {
	entries, err := patches.ReadDir(".")
	if err != nil {
		return nil, err
	}
	var all []Mutant
	for _, e := range entries {
		text, err := patches.ReadFile(e.Name())
		if err != nil {
			return nil, err
		}
		m, err := parse(string(text))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", e.Name(), err)
		}
		m.Name = strings.TrimSuffix(e.Name(), ".patch")
		all = append(all, m)
	}
	return all, nil
}

func parse(text string) (m Mutant, err error) {
	fields := map[string]*string{"Scenario: ": &m.Scenario, "Check: ": &m.Check, "Test: ": &m.Test, "+++ b/": &m.File}
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "@@") {
			m.hunks = append(m.hunks, hunk{})
			continue
		}
		if len(m.hunks) == 0 {
			for prefix, field := range fields {
				if value, ok := strings.CutPrefix(line, prefix); ok {
					*field = strings.TrimSpace(value)
				}
			}
			continue
		}
		if line == "\n" { // an editor has removed the blank of an empty line
			line = " \n"
		}
		switch h, rest := &m.hunks[len(m.hunks)-1], line[1:]; {
		case line[0] == ' ':
			h.old, h.new = h.old+rest, h.new+rest
		case line[0] == '-' && !strings.HasPrefix(line, "--- a/"):
			h.old += rest
		case line[0] == '+':
			h.new += rest
		default:
			return m, fmt.Errorf("the line %q belongs to no hunk; a patch changes one file", line)
		}
	}
	m.Folder, m.Test, _ = strings.Cut(m.Test, " ")
	if byScenario := m.Scenario != "" && m.Check != ""; byScenario == (m.Test != "") || m.File == "" || len(m.hunks) == 0 {
		return m, errors.New("want either the fields Scenario and Check, or Test with a folder and a function, and then a diff")
	}
	return m, nil
}

// Apply returns the text of the mutant's file with the patch applied.
func (m Mutant) Apply(source string) (string, error) {
	for _, h := range m.hunks {
		if n := strings.Count(source, "\n"+h.old); n != 1 {
			return "", fmt.Errorf("%s.patch no longer applies: %s has these lines %d times, want once:\n%s", m.Name, m.File, n, h.old)
		}
		source = strings.Replace(source, "\n"+h.old, "\n"+h.new, 1)
	}
	return source, nil
}
