package results

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// headlines are the rows that the README repeats, under a label that needs no caption.
var headlines = []struct{ part, row, label string }{
	{"cpu", "GET", "CPU time per pipelined `GET`, µs"},
	{"cpu", "SET", "CPU time per pipelined `SET`, µs"},
	{"everyday", "Busy GET", "CPU time per `GET` from 50 busy connections, without pipelining, µs"},
	{"everyday", "Light GET", "CPU time per `GET` at 1,000 requests a second, µs"},
	{"everyday", "Three nodes, light SET", "CPU time per `SET` at 1,000 a second on three nodes with TLS, confirmed by both replicas, µs"},
	{"memory", "64-byte string", "Resident bytes per key with a 64-byte value"},
	{"memory", "Hash, BullMQ job", "Resident bytes per waiting BullMQ job"},
	{"connections", "Unused connection", "Resident bytes per unused connection"},
	{"save", "Peak resident MB", "Peak memory during `BGSAVE` under writes, MB"},
	{"tails", "Full sync", "p99.9 `GET` latency at the start of a full sync, ms"},
	{"backup", "p99 ms during", "p99 latency during a backup of three shards on one machine, ms"},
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
	set(&page, "runs", addRun(block(page, "runs"), part, stamp))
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

const partsLabel = ". Parts: "

func parseRuns(list string) (runs []run) {
	for line := range strings.SplitSeq(list, "\n") {
		if stamp, parts, ok := strings.Cut(strings.TrimPrefix(line, "- "), partsLabel); ok {
			runs = append(runs, run{stamp, strings.Split(strings.TrimSuffix(parts, "."), ", ")})
		}
	}
	return runs
}

// addRun moves a part to the run with the given stamp.
func addRun(list, part, stamp string) (updated string) {
	runs := parseRuns(list)
	if !slices.ContainsFunc(runs, func(r run) bool { return r.stamp == stamp }) {
		runs = append(runs, run{stamp: stamp})
	}
	for _, r := range runs {
		parts := slices.DeleteFunc(r.parts, func(p string) bool { return p == part })
		if r.stamp == stamp {
			parts = append(parts, part)
		}
		if len(parts) > 0 {
			updated += "- " + r.stamp + partsLabel + strings.Join(parts, ", ") + ".\n"
		}
	}
	return updated
}

// behind returns a table of the rows with a bold ratio.
func behind(page string) string {
	table := "| Section | Measurement | Skein | Ratio |\n|---|---|---|---|"
	for _, section := range strings.Split(page, "\n## ")[1:] {
		title, _, _ := strings.Cut(section, "\n")
		for paragraph := range strings.SplitSeq(section, "\n\n") {
			all := rows(paragraph)
			for _, row := range all {
				if i := slices.IndexFunc(row, func(cell string) bool { return strings.HasPrefix(cell, "**") }); i >= 0 {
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
