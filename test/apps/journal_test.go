package apps

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// An entry is a line that a program has appended to the journal: a part of the program, a kind and a detail.
//
//	sent JOB       the server has accepted a job, which a worker must run
//	published JOB  the same for a message, which may be missed
//	done JOB       it has run, or a call has succeeded
//	twice JOB      a write has run twice
//	held           the producer sends nothing, as the test has asked
//	error TEXT     a call has failed
//	timeout JOB    it has reached Redisson's 3 s, which a busy machine can cause
//
// JOB is the time at which the call began, in Unix milliseconds.
type entry struct{ part, kind, detail string }

func (e entry) job() int64 {
	ms, _ := strconv.ParseInt(e.detail, 10, 64)
	return ms
}

type journal []entry

func parseJournal(text string) (j journal) {
	for line := range strings.Lines(text) {
		line, whole := strings.CutSuffix(line, "\n")
		if f := strings.SplitN(line, " ", 3); whole && len(f) == 3 {
			j = append(j, entry{f[0], f[1], f[2]})
		}
	}
	return j
}

// idle returns the parts that have done nothing that began after a time.
func (j journal) idle(parts []string, sinceMs int64) []string {
	return slices.DeleteFunc(slices.Clone(parts), func(part string) bool {
		return slices.ContainsFunc(j, func(e entry) bool { return e.part == part && e.kind == "done" && e.job() > sinceMs })
	})
}

// unfinished returns those of the accepted jobs that have not run.
func (j journal) unfinished(accepted journal) []entry {
	open := map[entry]bool{}
	for _, e := range accepted.of("sent") {
		open[e] = true
	}
	for _, e := range j.of("done") {
		delete(open, entry{e.part, "sent", e.detail})
	}
	return slices.Collect(maps.Keys(open))
}

func (j journal) of(kind string) journal {
	return slices.DeleteFunc(slices.Clone(j), func(e entry) bool { return e.kind != kind })
}

func (j journal) ofPart(part string) journal {
	return slices.DeleteFunc(slices.Clone(j), func(e entry) bool { return e.part != part })
}

// byPart counts the entries of each part.
func (j journal) byPart() map[string]int {
	counts := map[string]int{}
	for _, e := range j {
		counts[e.part]++
	}
	return counts
}
