package rig

import (
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
)

// page is the document into which --write puts tables.
const page = "docs/dev/benchmarks.md"

// Table is a Markdown table that is printed as it grows.
type Table struct{ text strings.Builder }

// Header begins a table. A second call begins another one below it.
func (t *Table) Header(cells ...string) {
	if t.text.Len() > 0 {
		t.line("")
	}
	t.Row(cells...)
	t.line(strings.Repeat("|---", len(cells)) + "|")
}

// Row adds a row.
func (t *Table) Row(cells ...string) { t.line("| " + strings.Join(cells, " | ") + " |") }

func (t *Table) line(s string) {
	fmt.Println(s)
	t.text.WriteString(s + "\n")
}

// Save puts a table between its marks in the page, if --write was given.
func (r *Rig) Save(mark string, t *Table) {
	if r.Write {
		Check(os.WriteFile(page, []byte(Must(replaceMarked(readFile(page), mark, t.text.String()))), 0o644))
	}
}

func replaceMarked(text, mark, with string) (string, error) {
	begin, end := "<!-- "+mark+" -->", "<!-- end of "+mark+" -->"
	before, rest, _ := strings.Cut(text, begin)
	_, after, ok := strings.Cut(rest, end)
	if !ok {
		return "", fmt.Errorf("%s has no marks for %s", page, mark)
	}
	return before + begin + "\n\n" + with + "\n" + end + after, nil
}

// Median returns the median of some numbers.
func Median(v []float64) float64 {
	v = slices.Sorted(slices.Values(v))
	return (v[(len(v)-1)/2] + v[len(v)/2]) / 2
}

// ToLeast returns the ratio of the first number, Skein's, to the least of the others, or NaN if there
// are no others.
func ToLeast(v []float64) float64 {
	if len(v) < 2 {
		return math.NaN()
	}
	return v[0] / slices.Min(v[1:])
}

// Ratio formats a ratio, in bold if it is above its aim. Without a peer there is none.
func Ratio(ratio, aim float64) string {
	if math.IsNaN(ratio) {
		return ""
	}
	if math.Round(ratio*100) > math.Round(aim*100) {
		return fmt.Sprintf("**%.2f**", ratio)
	}
	return fmt.Sprintf("%.2f", ratio)
}
