// Command tally shows the progress of "make test". Each argument is a shell command that runs
// "go test -json", and they all run at the same time. Tally prints a line for each package, the output
// of what has failed, and at the end how many tests passed, failed and were skipped. Subtests are not counted.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
)

func main() {
	if !run(os.Args[1:], os.Stdout) {
		os.Exit(1)
	}
}

// run reports whether all commands and all their tests have succeeded.
func run(commands []string, out io.Writer) bool {
	t := &tally{out: out, packages: map[string]*results{}, total: counts{}}
	var wg sync.WaitGroup
	errs := make([]error, len(commands))
	for i, command := range commands {
		wg.Go(func() { errs[i] = t.follow(command) })
	}
	wg.Wait()
	for i, err := range errs {
		if err != nil {
			t.failures = append(t.failures, fmt.Sprintf("%s (%v)", commands[i], err))
			t.total["fail"] = max(t.total["fail"], 1) // it may have ended before it reported any failure
		}
	}
	fmt.Fprintln(out)
	for _, name := range t.failures {
		fmt.Fprintln(out, "FAIL", name)
	}
	fmt.Fprintln(out, t.total)
	return len(t.failures) == 0 && t.total["pass"] > 0
}

type tally struct {
	mu       sync.Mutex
	out      io.Writer
	packages map[string]*results // those that are running
	total    counts
	failures []string
}

// results are those of one package.
type results struct {
	counts counts
	output map[string][]byte // of the tests that have not passed; the key "" has the package's own
}

// counts has the number of tests by their last action.
type counts map[string]int

func (c counts) String() string {
	return fmt.Sprintf("%d passed, %d failed, %d skipped", c["pass"], c["fail"], c["skip"])
}

// event is a line of "go test -json".
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64
}

func (t *tally) follow(command string) error {
	cmd := exec.Command("sh", "-c", command)
	cmd.Stderr = os.Stderr
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	for lines := bufio.NewReader(pipe); ; {
		line, err := lines.ReadBytes('\n')
		var e event
		if json.Unmarshal(line, &e) != nil {
			e = event{Output: string(line)}
		}
		if t.add(e); err != nil {
			return cmd.Wait()
		}
	}
}

func (t *tally) add(e event) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e.Package == "" { // from the compiler
		io.WriteString(t.out, e.Output)
		return
	}
	p := t.packages[e.Package]
	if p == nil {
		p = &results{counts{}, map[string][]byte{}}
		t.packages[e.Package] = p
	}
	test, _, isSubtest := strings.Cut(e.Test, "/")
	switch ended := e.Action == "pass" || e.Action == "fail" || e.Action == "skip"; {
	case !ended:
		p.output[test] = append(p.output[test], e.Output...)
	case test == "":
		t.finish(e, p)
	case !isSubtest && e.Action != "fail":
		p.counts[e.Action]++
		delete(p.output, test)
	}
}

// finish reports a package. A test that a panic or a timeout has cut short counts as failed.
func (t *tally) finish(e event, p *results) {
	delete(t.packages, e.Package)
	name, verdict := strings.TrimPrefix(e.Package, "github.com/skeindb/skein/"), "ok"
	if e.Action == "fail" {
		verdict = "FAIL"
		for _, test := range slices.Sorted(maps.Keys(p.output)) {
			if t.out.Write(p.output[test]); test != "" {
				p.counts["fail"]++
				t.failures = append(t.failures, name+" "+test)
			}
		}
		if p.counts["fail"] == 0 { // it does not compile, or has failed outside its tests
			p.counts["fail"]++
			t.failures = append(t.failures, name)
		}
	}
	for action, n := range p.counts {
		t.total[action] += n
	}
	if len(p.counts) > 0 {
		fmt.Fprintf(t.out, "%-4s %-36s %5.1fs  %v\n", verdict, name, e.Elapsed, p.counts)
	}
}
