package results

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// headlines are the rows that the README repeats, under a label that needs no caption. They are few,
// and show both where Skein leads and where it is behind.
var headlines = []struct{ part, row, label string }{
	{"cpu", "GET", "CPU time per pipelined `GET`, µs"},
	{"everyday", "Light GET", "CPU time per `GET` at 1,000 requests a second, µs"},
	{"memory", "Hash, BullMQ job", "Resident bytes per waiting BullMQ job"},
	{"failover", "Median after a kill", "Failover after `kill -9`, node timeout 2 s, seconds"},
	{"large", "Idle node, % of a core", "Idle node in a cluster of 100, % of a core"},
}

// pages are the paths of the two files that are written.
type pages struct{ page, readme string }

func (p pages) read() (page, readme string, err error) {
	a, errPage := os.ReadFile(p.page)
	b, errReadme := os.ReadFile(p.readme)
	return string(a), string(b), cmp.Or(errPage, errReadme)
}

func (p pages) write(page, readme string) error {
	return cmp.Or(os.WriteFile(p.page, []byte(page), 0o644), os.WriteFile(p.readme, []byte(readme), 0o644))
}

func (p pages) copyTo(dir string) (pages, error) {
	copies := pages{filepath.Join(dir, filepath.Base(p.page)), filepath.Join(dir, filepath.Base(p.readme))}
	page, readme, err := p.read()
	if err = cmp.Or(err, os.MkdirAll(dir, 0o755)); err != nil {
		return copies, err
	}
	return copies, copies.write(page, readme)
}

// record puts the tables of a part on the page, and renews all that is derived from them.
func (p pages) record(part, tables, stamp string) error {
	page, readme, err := p.read()
	if err != nil {
		return err
	}
	if len(rows(tables)) < 2 {
		return errors.New("the part has printed no table")
	}
	set := func(text *string, mark, content string) {
		before, _, after, ok := cutBlock(*text, mark)
		if !ok {
			err = fmt.Errorf("the marks for %s are missing", mark)
		}
		*text = before + "\n\n" + strings.TrimSpace(content) + "\n\n" + after
	}
	set(&page, part, tables)
	set(&page, "runs", listRuns(page, addRun(parseRuns(block(page, "runs")), part, stamp)))
	set(&page, "behind", behind(page))
	top, missing := headlineTable(page)
	set(&readme, "results", top)
	if err = cmp.Or(err, missing); err != nil {
		return err
	}
	return p.write(page, readme)
}

// cutBlock splits a text at the inner ends of the comments <!--mark--> and <!--/mark-->.
func cutBlock(text, mark string) (before, content, after string, ok bool) {
	begin, end := "<!--"+mark+"-->", "<!--/"+mark+"-->"
	before, rest, _ := strings.Cut(text, begin)
	content, after, ok = strings.Cut(rest, end)
	return before + begin, strings.TrimSpace(content), end + after, ok
}

func block(text, mark string) string {
	_, content, _, _ := cutBlock(text, mark)
	return content
}

// rows returns the cells of all table rows in a text, headers included.
func rows(text string) (all [][]string) {
	for line := range strings.SplitSeq(text, "\n") {
		if inner, ok := strings.CutPrefix(line, "| "); ok {
			all = append(all, strings.Split(strings.TrimSuffix(inner, " |"), " | "))
		}
	}
	return all
}

// A run is an item in the page's list of when and where its parts were measured.
type run struct {
	stamp string
	parts []string
}

// A run's line is its stamp, then perhaps its sections for the reader, and then its parts in a comment.
const sectionsLabel, partsLabel = " Only for: ", " <!--parts: "

func parseRuns(list string) (runs []run) {
	for line := range strings.SplitSeq(list, "\n") {
		if text, parts, ok := strings.Cut(strings.TrimPrefix(line, "- "), partsLabel); ok {
			stamp, _, _ := strings.Cut(text, sectionsLabel)
			runs = append(runs, run{strings.TrimSuffix(stamp, "."), strings.Split(strings.TrimSuffix(parts, "-->"), ", ")})
		}
	}
	return runs
}

// addRun moves a part to the run with the given stamp. The run with the most parts comes first.
func addRun(runs []run, part, stamp string) (updated []run) {
	if !slices.ContainsFunc(runs, func(r run) bool { return r.stamp == stamp }) {
		runs = append(runs, run{stamp: stamp})
	}
	for _, r := range runs {
		r.parts = slices.DeleteFunc(r.parts, func(p string) bool { return p == part })
		if r.stamp == stamp {
			r.parts = append(r.parts, part)
		}
		if len(r.parts) > 0 {
			updated = append(updated, r)
		}
	}
	slices.SortStableFunc(updated, func(a, b run) int { return len(b.parts) - len(a.parts) })
	return updated
}

// listRuns returns a line for each run. The first run stands for the page, and the others name their sections.
func listRuns(page string, runs []run) string {
	var lines []string
	for i, r := range runs {
		line := "- " + r.stamp + "."
		if i > 0 {
			line += sectionsLabel + strings.Join(sectionsOf(page, r.parts), "; ") + "."
		}
		lines = append(lines, line+partsLabel+strings.Join(r.parts, ", ")+"-->")
	}
	return strings.Join(lines, "\n")
}

// sectionsOf returns the headings under which the parts stand, in the page's order.
func sectionsOf(page string, parts []string) (titles []string) {
	title := ""
	for line := range strings.SplitSeq(page, "\n") {
		if strings.HasPrefix(line, "#") {
			title = strings.TrimLeft(line, "# ")
		} else if slices.ContainsFunc(parts, func(p string) bool { return line == "<!--"+p+"-->" }) {
			titles = append(titles, title)
		}
	}
	return slices.Compact(titles)
}

// clearlyBehind reports whether a cell is a bold ratio that differs from 1 by a factor of 1.1 or more.
// The ratio is below 1 in a row where more is better.
func clearlyBehind(cell string) bool {
	if !strings.HasPrefix(cell, "**") {
		return false
	}
	ratio, err := strconv.ParseFloat(strings.Trim(cell, "*"), 64)
	return err != nil || max(ratio, 1/ratio) >= 1.1
}

// behind returns a table of the rows in which Skein is clearly behind.
func behind(page string) string {
	table := "| Section | Measurement | Skein | Ratio |\n|---|---|---|---|"
	for _, section := range strings.Split(page, "\n## ")[1:] {
		title, _, _ := strings.Cut(section, "\n")
		for paragraph := range strings.SplitSeq(section, "\n\n") {
			all := rows(paragraph)
			for _, row := range all {
				if i := slices.IndexFunc(row, clearlyBehind); i >= 0 {
					name := row[0]
					if unit := all[0][0]; unit != "" {
						name += " (" + unit + ")"
					}
					table += "\n| " + strings.Join([]string{title, name, row[1], strings.Trim(row[i], "*")}, " | ") + " |"
				}
			}
		}
	}
	return table
}

// headlineTable returns the README's rows for the parts that have been measured, and their runs.
func headlineTable(page string) (string, error) {
	table, stamps := "| Lower is better | Skein | Redis | Valkey |\n|---|---|---|---|\n", ""
	marks := map[string]string{} // by run; the first has none
	for _, h := range headlines {
		all := rows(block(page, h.part))
		if all == nil {
			continue
		}
		i := slices.IndexFunc(all, func(row []string) bool { return row[0] == h.row && len(row) > 3 })
		if i < 0 {
			return "", fmt.Errorf("the part %s has no row %q for the README", h.part, h.row)
		}

		label := h.label
		for _, r := range parseRuns(block(page, "runs")) {
			if !slices.Contains(r.parts, h.part) {
				continue
			}

			mark, known := marks[r.stamp]
			if !known {
				mark = strings.Repeat("†", len(marks))
				marks[r.stamp] = mark
				stamps += runLine(mark, r.stamp)
			}
			label = strings.TrimSpace(label + " " + mark)
		}
		table += "| " + label + " | " + strings.Join(all[i][1:4], " | ") + " |\n"
	}
	if stamps == "" {
		return "Not measured yet.", nil
	}
	return table + stamps, nil
}

// runLine says when the README's rows with a mark were measured.
func runLine(mark, stamp string) string {
	if mark == "" {
		return "\nMeasured on " + stamp + "."
	}
	return "\nRows with " + mark + " were measured on " + stamp + "."
}
