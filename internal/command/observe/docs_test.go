package observe

import (
	"cmp"
	"fmt"
	"go/ast"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/compat"
	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/testkit/testdocs"
)

// This file generates docs/reference/metrics.md. Many fields of INFO appear only in some states of a
// node, so it reads them from the source: from the calls of the methods of stats.Set.
// What the source does not describe is in testdata/metrics.tmpl.

const docsPackage = "./internal/command/observe"

// TestDocsAgree compares docs/reference/metrics.md with the code; -update writes it.
func TestDocsAgree(t *testing.T) {
	src := readSource(t, "../..")
	page, notes := readTemplate(t)
	checkLatencyEvents(t, src, page)

	fields, metrics, backup := fieldTables(t, src.fields(t), notes), otherMetrics(src, notes), backupMetrics(src, notes)
	for key, n := range notes {
		if !n.used {
			t.Errorf("testdata/metrics.tmpl describes %s, which the code does not have", key)
		}
	}

	page = strings.NewReplacer(
		"{{notice}}\n", testdocs.Notice(docsPackage),
		"{{fields}}\n", fields,
		"{{labels}}", "`"+strings.Join(instanceLabels, "`, `")+"`",
		"{{metrics}}\n", metrics,
		"{{backup}}\n", backup,
	).Replace(page)
	testdocs.Compare(t, docsPackage, "../../../docs/reference/metrics.md", page)
}

// A note describes a field in place of its help text, and may give it another name. A note whose
// name is "-" hides the field.
type note struct {
	name, help string
	used       bool
}

// noteSet has the notes by the name that the source gives their field or metric.
type noteSet map[string]*note

// describe returns the name and the description to show. A note under one of keys, or else under name, overrides them.
func (notes noteSet) describe(name, help string, keys ...string) (shownName, cell string) {
	for _, key := range append(keys, name) {
		if n := notes[key]; n != nil {
			n.used = true
			return cmp.Or(n.name, name), cmp.Or(n.help, testdocs.Cell(help))
		}
	}
	return name, testdocs.Cell(help)
}

// readTemplate returns the text around the tables, and the notes.
func readTemplate(t *testing.T) (page string, notes noteSet) {
	text, err := os.ReadFile("testdata/metrics.tmpl")
	if err != nil {
		t.Fatal(err)
	}

	page, rows, _ := strings.Cut(string(text), "{{notes}}\n")
	notes = noteSet{}
	for row := range strings.Lines(rows) {
		names, help, _ := strings.Cut(strings.TrimSpace(row), ": ")
		if names != "" && names[0] != '#' {
			key, shown, _ := strings.Cut(names, " = ")
			notes[key] = &note{name: shown, help: help}
		}
	}
	return page, notes
}

// fieldTables returns a table for each section of INFO, and one for CLUSTER INFO.
func fieldTables(t *testing.T, fields []field, notes noteSet) string {
	rows, sections := map[stats.Section][]string{}, map[string]stats.Section{}
	for _, f := range fields {
		names, help := notes.describe(f.name, f.help, string(f.section)+"/"+f.name)
		if names == "-" {
			continue
		}
		if help == "" {
			t.Errorf("the field %s has no description: add it to testdata/metrics.tmpl", f.name)
		}
		if other, seen := sections[names]; seen && other != f.section {
			t.Errorf("the field %s seems to be in the sections %s and %s: hide one in testdata/metrics.tmpl", f.name, other, f.section)
		}

		sections[names] = f.section
		row := fmt.Sprintf("| `%s` | %s | %s | %s |\n", strings.ReplaceAll(names, ", ", "`, `"), help, f.unit, metricsOf(names))
		rows[f.section] = append(rows[f.section], row)
	}

	var b strings.Builder
	table := func(title string, section stats.Section) {
		slices.SortFunc(rows[section], byName)
		if len(rows[section]) > 0 {
			fmt.Fprintf(&b, "\n### %s\n\n| Field | Meaning | Unit | Metric |\n|---|---|---|---|\n%s", title, strings.Join(slices.Compact(rows[section]), ""))
		}
	}
	for _, s := range infoSections {
		table("INFO "+string(s.id), s.id)
	}
	table("CLUSTER INFO", stats.ClusterInfo)

	for _, m := range metricNames {
		constant := slices.ContainsFunc(compat.Constants, func(c compat.Constant) bool { return c.Name == m.field })
		if !constant && !strings.Contains(b.String(), "`redis_"+m.name+"`") {
			t.Errorf("the metric %s of the field %s is in no row", m.name, m.field)
		}
	}
	return b.String()
}

// byName orders rows so that a name comes before the longer names that begin with it.
func byName(a, b string) int {
	return strings.Compare(strings.ReplaceAll(a, "`", " "), strings.ReplaceAll(b, "`", " "))
}

// metricsOf returns the metrics that export a list of fields.
func metricsOf(fields string) string {
	var names []string
	for _, m := range metricNames {
		if slices.Contains(strings.Split(fields, ", "), m.field) {
			names = append(names, "`redis_"+m.name+"`")
		}
	}
	return strings.Join(names, ", ")
}

// otherMetrics returns the rows of the metrics that are not the copy of one field.
func otherMetrics(src source, notes noteSet) string {
	var rows []string
	add := func(name, kind, help string) {
		name, help = notes.describe("redis_"+name, help)
		rows = append(rows, fmt.Sprintf("| `%s` | %s | %s |\n", name, kind, help))
	}
	constants := strings.NewReplacer("GAUGE", gauge, "COUNTER", counter, "THROTTLEDHELP", throttledHelp, "STALLEDHELP", stalledHelp)
	src.inspect("command/observe", func(n ast.Node) {
		switch n := n.(type) {
		case *ast.CompositeLit:
			if nameOf(n.Type) == "metric" && isLiteral(n.Elts[0]) {
				add(textOf(n.Elts[0]), constants.Replace(textOf(n.Elts[1])), constants.Replace(textOf(n.Elts[2])))
			}
		case *ast.FuncDecl:
			for _, call := range callsIn(n) {
				if n.Name.Name == "others" && nameOf(call.Fun) == "add" {
					add(textOf(call.Args[0]), gauge, textOf(call.Args[1]))
				}
			}
		}
	})
	for _, c := range compat.Constants {
		if metrics := metricsOf(c.Name); metrics != "" {
			add(strings.TrimPrefix(strings.Trim(metrics, "`"), "redis_"), "constant", "Always 0. "+c.Reason)
		}
	}

	slices.SortFunc(rows, byName)
	return strings.Join(rows, "")
}

// backupMetrics returns the rows of the metrics of "skein backup metrics".
func backupMetrics(src source, notes noteSet) string {
	var b strings.Builder
	src.inspect("tools/backup", func(n ast.Node) {
		if call, ok := n.(*ast.CallExpr); ok && nameOf(call.Fun) == "gauge" {
			name, help := notes.describe("skein_backup_"+textOf(call.Args[0]), textOf(call.Args[1]))
			fmt.Fprintf(&b, "| `%s` | %s |\n", name, help)
		}
	})
	return b.String()
}

// checkLatencyEvents fails the test if the page lacks an event whose name the source passes to a
// method Event, directly or in a variable "event".
func checkLatencyEvents(t *testing.T, src source, page string) {
	check := func(e ast.Expr) {
		if isLiteral(e) && !strings.Contains(page, "`"+textOf(e)+"`") {
			t.Errorf("the LATENCY event %s has no description: add it to testdata/metrics.tmpl", textOf(e))
		}
	}
	for _, dir := range []string{"command", "durable", "server"} {
		src.inspect(dir, func(n ast.Node) {
			if call, ok := n.(*ast.CallExpr); ok && nameOf(call.Fun) == "Event" && len(call.Args) == 2 {
				check(call.Args[0])
			}
		})
	}
	for _, dir := range []string{"command/observe", "durable/aof"} {
		src.inspect(dir, func(n ast.Node) {
			if assign, ok := n.(*ast.AssignStmt); ok && nameOf(assign.Lhs[0]) == "event" {
				check(assign.Rhs[0])
			}
		})
	}
}
