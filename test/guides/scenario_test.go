package guides

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// A step is one sh block, one file to write, or one hidden command.
type step struct {
	page      string
	line      int
	script    string
	file      string   // if set, script is the content of this file
	output    *element // what the page says that script prints
	condition string
	wait      bool
	fails     bool
	numbers   bool // the numbers in output may differ
}

// A scenario is a series of steps that share a directory and processes.
type scenario struct {
	name     string
	cluster  bool     // it begins with the first scenario of create-cluster.md
	nodes    bool     // it begins with the cluster of three-machines.md, on loopback
	machines bool     // it needs several machines, and has a test of its own
	needs    []string // programs without which it is skipped
	steps    []step
}

const notRun = "> Not run by the manual's test"

var directive = regexp.MustCompile(`^<!-- test: (\w+) ?(.*) -->$`)

// parseGuide returns the scenarios of a page. doc.go describes the format.
func parseGuide(t *testing.T, page string) []scenario {
	name := strings.TrimSuffix(filepath.Base(page), ".md")
	var (
		scenarios []scenario
		current   = scenario{name: name}
		next      step
		level     int    // of the current section
		section   string // its anchor
		skipLevel int    // level of the section that is not run, or 0
	)
	finish := func() {
		if len(current.steps) > 0 {
			scenarios = append(scenarios, current)
		}
	}
	add := func(e element, script string) {
		next.page, next.line, next.script = page, e.line, script
		current.steps = append(current.steps, next)
		next = step{}
	}
	elements := parseMarkdown(readFile(t, page))
	for i, e := range elements {
		if l, title := e.heading(); l > 0 {
			level, section = l, anchor(title)
			if l <= skipLevel {
				skipLevel = 0
			}
		}
		switch {
		case e.fenced && e.lang == "":
			t.Errorf("%s:%d: the block has no language; use sh for commands and text for output", page, e.line)
		case skipLevel > 0:
		case e.fenced && next.file != "":
			add(e, e.text)
		case e.fenced && e.lang == "sh":
			if i+1 < len(elements) && elements[i+1].lang == "text" {
				next.output = &elements[i+1]
			}
			add(e, e.text)
		case e.fenced:
		case strings.HasPrefix(e.text, notRun):
			skipLevel = level
		case strings.HasPrefix(e.text, "<!-- test"):
			m := directive.FindStringSubmatch(e.text)
			if m == nil {
				t.Fatalf("%s:%d: malformed comment %s", page, e.line, e.text)
			}
			switch verb, arg := m[1], m[2]; verb {
			case "new", "cluster", "nodes":
				finish()
				current = scenario{name: name + "/" + section, cluster: verb == "cluster", nodes: verb == "nodes"}
			case "machines":
				current.machines = true
			case "needs":
				current.needs = strings.Fields(arg)
			case "wait":
				next.wait = true
			case "fails":
				next.fails = true
			case "numbers":
				next.numbers = true
			case "if":
				next.condition = arg
			case "file":
				next.file = arg
			case "run", "until":
				next.wait = verb == "until"
				add(e, arg)
			default:
				t.Fatalf("%s:%d: unknown instruction %q", page, e.line, verb)
			}
		}
	}
	finish()
	return scenarios
}
