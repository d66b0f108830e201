package main

import (
	"cmp"
	"fmt"
	"math"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// span is a run of lines, and spans are those of one file.
type (
	span  struct{ first, count int }
	spans []span
)

func (all spans) has(line int) bool {
	return slices.ContainsFunc(all, func(s span) bool { return line >= s.first && line-s.first < s.count })
}

var hunkHeader = regexp.MustCompile(`^@@ \S+ \+(\d+)(?:,(\d+))? @@`)

// addedLines returns the lines of Go files that base does not have. Renaming a file or indenting a line adds none.
func addedLines(base string) (map[string]spans, error) {
	// The options override the user's configuration, so that everyone gets the same result.
	diff, err := git("-c", "core.quotePath=false", "diff", "--no-ext-diff", "--no-color", "--dst-prefix=b/", "--unified=0",
		"--inter-hunk-context=0", "--diff-algorithm=histogram", "--find-renames", "-l0", "--ignore-space-change", base, "--", "*.go")
	if err != nil {
		return nil, err
	}

	added, path := map[string]spans{}, ""
	for line := range strings.Lines(diff) {
		if name, ok := strings.CutPrefix(line, "+++ b/"); ok {
			path = strings.TrimSpace(name)
		}
		if m := hunkHeader.FindStringSubmatch(line); m != nil && m[2] != "0" {
			first, _ := strconv.Atoi(m[1])
			count, _ := strconv.Atoi(cmp.Or(m[2], "1"))
			added[path] = append(added[path], span{first, count})
		}
	}

	untracked, err := git("ls-files", "-z", "--others", "--exclude-standard", "--", "*.go")
	for path := range strings.SplitSeq(untracked, "\x00") {
		if path != "" {
			added[path] = spans{{1, math.MaxInt}}
		}
	}
	return added, err
}

func git(args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.Command("git", args...)
	cmd.Stderr = &stderr

	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git: %w: %s", err, strings.TrimSpace(stderr.String()))
	}
	return string(out), nil
}
