package main

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/test/bench/rig"
)

// gain runs BenchmarkGain of internal/server, whose binary lies beside this one, and prints what a second core adds.
func gain(r *rig.Rig) {
	turns := r.Flags.Int("turns", 12, "measurements on one core and on two, for each cell")
	rows := r.Flags.String("rows", ".", "a regular expression for the loads, with _ for a space")
	r.ClientCores = "0-1"
	r.Parse("--turns=1")

	cells := parseGain(r.Client(rig.Must(os.Executable())+"-gain", "-test.run=^$", "-test.bench=Gain/("+*rows+")", fmt.Sprintf("-test.benchtime=%dx", *turns)))
	if cells == nil {
		rig.Check(errors.New("no load was measured"))
	}

	rig.Caption("The rate on two cores divided by that on one, while the cores were near / far. A cache line then passed between them in %s / %s ns. "+
		"Each cell has the medians of %v measurements in all; – means that the cores were in that state for fewer than %v of them.",
		medianOf(cells, "near-ns"), medianOf(cells, "far-ns"), *turns, fewestTurns(*turns))
	rig.Header("Gain ↑", "No pipelining", "Pipelines of 16", "Pipelines of 1,000", "Thousand commands/s on one core")
	for depths := range slices.Chunk(cells, 3) {
		row, rates := []string{depths[0].load}, []string{}
		for _, c := range depths {
			row = append(row, c.gain("near", *turns)+" / "+c.gain("far", *turns))
			rates = append(rates, rig.Numbers(c.metrics["one-core/s"]/1000)...)
		}
		rig.Row(append(row, strings.Join(rates, " / "))...)
	}
}

// gainCell is the result for one load and one length of pipelines.
type gainCell struct {
	load    string
	metrics map[string]float64
}

// fewestTurns returns how many of all turns a median needs.
func fewestTurns(all int) int { return min(all, 3) }

func (c gainCell) gain(state string, turns int) string {
	if int(c.metrics[state+"-turns"]) < fewestTurns(turns) {
		return "–"
	}
	return fmt.Sprintf("%.2f", c.metrics[state+"-gain"])
}

// parseGain reads lines such as "BenchmarkGain/Indexed_HSET/16-2  20  1.02 far-gain  230 far-ns".
func parseGain(output string) (cells []gainCell) {
	for _, m := range regexp.MustCompile(`(?m)^BenchmarkGain/(\S+)/\S+\s+\d+\s(.*)$`).FindAllStringSubmatch(output, -1) {
		c := gainCell{strings.ReplaceAll(m[1], "_", " "), map[string]float64{}}
		for pair := range slices.Chunk(strings.Fields(m[2]), 2) {
			c.metrics[pair[1]] = rig.Must(strconv.ParseFloat(pair[0], 64))
		}
		cells = append(cells, c)
	}
	return cells
}

func medianOf(cells []gainCell, unit string) string {
	var values []float64
	for _, c := range cells {
		if v, ok := c.metrics[unit]; ok {
			values = append(values, v)
		}
	}
	if values == nil {
		return "–"
	}
	return fmt.Sprintf("%.0f", rig.Median(values))
}
