// Command style checks the Go lines that were added since a commit against the rules of docs/dev/style.md.
// Run it at the root of the repository:
//
//	go run ./scripts/style COMMIT
//
// It reads the working tree, including untracked files.
package main

import (
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: go run ./scripts/style COMMIT")
		os.Exit(2)
	}
	if err := run(os.Stdout, os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, "style:", err)
		os.Exit(1)
	}
}

// run prints the findings, and returns an error if there are any. A source archive or a shallow clone
// cannot be checked, which is reported but is no error.
func run(out io.Writer, base string) error {
	if _, err := git("cat-file", "-e", base+"^{commit}"); err != nil {
		fmt.Fprintf(out, "style: NOT CHECKED, because the base commit %s was not found (%v).\n", base, err)
		fmt.Fprintln(out, "style: use a full clone, or run: git fetch --unshallow")
		return nil
	}

	added, err := addedLines(base)
	if err != nil {
		return err
	}

	count := 0
	for _, path := range slices.Sorted(maps.Keys(added)) {
		findings, err := check(path, nil)
		if err != nil {
			return err
		}
		for _, f := range findings {
			if added[path].has(f.at.Line) {
				fmt.Fprintf(out, "%s: %s\n", f.at, f.advice)
				count++
			}
		}
	}
	if count > 0 {
		return fmt.Errorf("findings in new lines: %d; see docs/dev/style.md", count)
	}
	return nil
}
