package rig

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// A benchmark prints its results as Markdown on standard output, and everything else on standard error.

// Caption prints a paragraph that says what the next table measures. Integers get thousands separators,
// so their verb is %v.
func Caption(format string, args ...any) {
	shown := slices.Clone(args)
	for i, a := range shown {
		if n, ok := a.(int); ok {
			shown[i] = Thousands(n)
		}
	}
	fmt.Printf("\n"+format+"\n", shown...)
}

// Header begins a table.
func Header(cells ...string) {
	fmt.Println()
	Row(cells...)
	fmt.Println(strings.Repeat("|---", len(cells)) + "|")
}

// Row prints a row.
func Row(cells ...string) { fmt.Println("| " + strings.Join(cells, " | ") + " |") }

// Figures prints a row that has no peer.
func Figures(name string, results ...float64) { Row(append([]string{name}, Numbers(results...)...)...) }

// Comparison begins a table for Lower and Higher, with a column for each of Programs.
func (r *Rig) Comparison(title string, more ...string) {
	Header(slices.Concat([]string{title}, r.Names(), []string{"Ratio"}, more)...)
}

// Lower prints a row in which less is better. Skein's result is the first.
func Lower(name string, results []float64, more ...string) {
	Row(slices.Concat([]string{name}, Numbers(results...), []string{ratio(results, false)}, more)...)
}

// Higher is Lower for a row in which more is better.
func Higher(name string, results []float64, more ...string) {
	Row(slices.Concat([]string{name}, Numbers(results...), []string{ratio(results, true)}, more)...)
}

// ratio divides the first result by the best of the others. It is bold unless the first one leads.
func ratio(results []float64, moreIsBetter bool) string {
	if len(results) < 2 {
		return ""
	}
	best := slices.Min(results[1:])
	if moreIsBetter {
		best = slices.Max(results[1:])
	}
	ours, text := results[0], "n/a"
	if q := ours / best; q > 0 && best > 0 && !math.IsInf(q, 0) {
		text = fmt.Sprintf("%.2f", q)
	}
	if text == "1.00" || ours == best || ours > best != moreIsBetter {
		return "**" + text + "**"
	}
	return text
}

// Numbers formats results with about three significant digits. Infinity stands for a job that did not end.
func Numbers(results ...float64) (cells []string) {
	for _, v := range results {
		switch {
		case math.IsInf(v, 0):
			cells = append(cells, "unfinished")
		case v >= 100 || v == math.Trunc(v):
			cells = append(cells, Thousands(int(math.Round(v))))
		case v >= 10:
			cells = append(cells, fmt.Sprintf("%.1f", v))
		default:
			cells = append(cells, fmt.Sprintf("%.2f", v))
		}
	}
	return cells
}

// Thousands formats a number with commas.
func Thousands(n int) string {
	if n < 1000 {
		return strconv.Itoa(n)
	}
	return fmt.Sprintf("%s,%03d", Thousands(n/1000), n%1000)
}

// Median returns the median of some numbers.
func Median(v []float64) float64 {
	v = slices.Sorted(slices.Values(v))
	return (v[(len(v)-1)/2] + v[len(v)/2]) / 2
}

// Each returns the result of f for each item.
func Each[T any](items []T, f func(T) float64) (results []float64) {
	for _, item := range items {
		results = append(results, f(item))
	}
	return results
}

// ByTurns returns the median result of each contestant. They take turns, so that a slow moment of the
// machine affects them alike.
func ByTurns[T any](rounds int, contestants []T, measure func(T) float64) []float64 {
	all := make([][]float64, len(contestants))
	for range rounds {
		for i, c := range contestants {
			all[i] = append(all[i], measure(c))
		}
	}
	return Each(all, Median)
}

// MedianRound returns the round with the median ratio of its first result to the lowest other one. When the
// machine changes its speed, the contestants' own medians may come from a fast and from a slow time.
func MedianRound(rounds [][]float64) []float64 {
	ratio := func(round []float64) float64 {
		if len(round) == 1 {
			return round[0]
		}
		return round[0] / slices.Min(round[1:])
	}
	return slices.SortedFunc(slices.Values(rounds), func(a, b []float64) int { return cmp.Compare(ratio(a), ratio(b)) })[len(rounds)/2]
}
