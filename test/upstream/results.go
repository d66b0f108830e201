package main

import (
	"regexp"
	"slices"
	"strings"
)

// result is the outcome of one test.
type result struct {
	file, test string
	passed     bool
}

// String returns the test as the list of expected failures names it.
func (r result) String() string { return r.file + ": " + r.test }

// aborted stands for the tests that a file did not reach: it raised an exception outside a test,
// a server did not start, or the time limit passed.
const aborted = "(aborted)"

// What the two runners print. The older one prints a test's name first, and its outcome after
// anything that the test prints.
var (
	passedLine = regexp.MustCompile(`^\[ok\]: (.*?)( \(\d+ ms\))?$`)
	failedLine = regexp.MustCompile(`^\[err\]: (.*) in tests/`)
	abortLine  = regexp.MustCompile(`^(\[err\]|\[exception\]|\[TIMEOUT\]|FAILED: caught an error|WARNING: Aborting)`)
	lastLine   = regexp.MustCompile(`^ +The End$|GOOD! No errors|WARNING \d+ test`)
	olderStart = regexp.MustCompile(`^\d\d:\d\d:\d\d> (.*?): `)
)

// parse reads the results from the output of one file.
func parse(file, output string) (results []result) {
	add := func(test string, passed bool) {
		results = append(results, result{file, strings.TrimSpace(test), passed})
	}
	running, ended, broken := "", false, false
	for line := range strings.SplitSeq(output, "\n") {
		if m := olderStart.FindStringSubmatch(line); m != nil && strings.HasPrefix(file, clusterTests) {
			running, broken = m[1], broken || running != ""
		}
		passed, failed := passedLine.FindStringSubmatch(line), failedLine.FindStringSubmatch(line)
		switch {
		case passed != nil:
			add(passed[1], true)
		case failed != nil:
			add(failed[1], false)
		case running != "" && (strings.Contains(line, "FAILED: ") || strings.HasSuffix(line, "OK")):
			add(running, !strings.Contains(line, "FAILED: "))
			running, broken = "", broken || strings.Contains(line, "FAILED: caught an error")
		case abortLine.MatchString(line):
			broken = true
		case lastLine.MatchString(line):
			ended = true
		}
	}
	if broken || !ended || running != "" {
		add(aborted, false)
	}
	return results
}

func passRate(results []result) (passed, total int) {
	for _, r := range results {
		if r.passed {
			passed++
		}
	}
	return passed, len(results)
}

// splitByFailure returns the results of the files in which every test passed, and the names of the others.
func splitByFailure(results []result) (whole []result, failedFiles []string) {
	for _, r := range results {
		if !r.passed && !slices.Contains(failedFiles, r.file) {
			failedFiles = append(failedFiles, r.file)
		}
	}
	return slices.DeleteFunc(slices.Clone(results), func(r result) bool { return slices.Contains(failedFiles, r.file) }), failedFiles
}

// passRateBeside counts only the tests that passed in a reference run. One that was not reached
// counts as failed.
func passRateBeside(results, reference []result) (passed, total int) {
	left := map[result]int{} // several tests of a file may have one name
	for _, r := range results {
		left[r]++
	}
	for _, r := range reference {
		if r.passed {
			total++
			if left[r]--; left[r] >= 0 {
				passed++
			}
		}
	}
	return passed, total
}

// compare returns the failures that a list lacks, and its lines whose tests have all passed. A line
// of the list is "file: test", where a final * matches any rest. Lines that begin with # are comments.
func compare(results []result, list string) (unexpected, fixed []string) {
	listed := make([]bool, len(results))
	for line := range strings.SplitSeq(list, "\n") {
		if line == "" || line[0] == '#' {
			continue
		}
		prefix, open := strings.CutSuffix(line, "*")
		ran, failed := false, false
		for i, r := range results {
			if name := r.String(); name == line || open && strings.HasPrefix(name, prefix) {
				listed[i], ran, failed = true, true, failed || !r.passed
			}
		}
		if ran && !failed {
			fixed = append(fixed, line)
		}
	}
	for i, r := range results {
		if !r.passed && !listed[i] && !slices.Contains(unexpected, r.String()) {
			unexpected = append(unexpected, r.String())
		}
	}
	return unexpected, fixed
}
