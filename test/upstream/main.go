// Upstream runs the Tcl test suite of Redis or Valkey with Skein in the place of their server. It
// prints the pass rate, and fails if a test fails that expected/SUITE.txt does not list.
//
// The suites are fetched when they are needed and never become part of this repository. Run the
// program with "make upstream"; docs/dev/testing.md has the requirements.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

var (
	skein     = flag.String("skein", "../bin/skein", "the `binary` to test")
	peers     = flag.String("peers", "", "`directory` with the programs of Redis 8 and Valkey 9")
	cache     = flag.String("cache", "", "`directory` for the suites' sources and the logs (default skein-upstream in the user's cache directory)")
	pattern   = flag.String("run", ".", "run only the files whose names match this `regexp`")
	jobs      = flag.Int("jobs", 2, "how many files run at once; those of cluster/tests always run alone")
	limit     = flag.Duration("timeout", 25*time.Minute, "time limit for each file")
	reference = flag.Bool("reference", false, "run the files with failures on the suite's own server too, and count the tests that it passes there")
	update    = flag.Bool("update", false, "add the unexpected failures to the list")
)

func main() {
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	var failed error
	for _, name := range flag.Args() {
		failed = errors.Join(failed, check(ctx, name))
	}
	if flag.NArg() == 0 {
		failed = errors.New("name a suite, such as " + suites[0].name())
	}
	if failed != nil {
		fmt.Fprintln(os.Stderr, failed)
		os.Exit(1)
	}
}

// check runs one suite and compares its failures with the list.
func check(ctx context.Context, name string) error {
	selected, err := regexp.Compile(*pattern)
	if err != nil {
		return err
	}
	s, err := fetch(ctx, name)
	if err != nil {
		return err
	}
	listPath := filepath.Join("upstream", "expected", name+".txt")
	list, err := os.ReadFile(listPath)
	if err != nil && !*update {
		return err
	}
	files, err := s.files(ctx, *skein)
	if err != nil {
		return err
	}
	if files = slices.DeleteFunc(files, func(f string) bool { return !selected.MatchString(f) }); len(files) == 0 {
		return fmt.Errorf("%s has no file that matches %q", name, *pattern)
	}
	results, err := runAll(ctx, s, *skein, files)
	if err != nil {
		return err
	}
	passed, total := passRate(results)
	fmt.Printf("%s: %d of %d tests that ran passed (%.1f %%)\n", name, passed, total, percent(passed, total))
	if *reference {
		own, err := s.tool("server")
		if err != nil {
			return err
		}
		whole, failedFiles := splitByFailure(results)
		theirs, err := runAll(ctx, s, own, failedFiles)
		if err != nil {
			return err
		}
		passed, total := passRateBeside(results, append(whole, theirs...))
		fmt.Printf("%s: of %d tests, with those that were not reached, %d passed (%.1f %%)\n", name, total, passed, percent(passed, total))
	}

	unexpected, fixed := compare(results, string(list))
	for _, line := range fixed {
		fmt.Println("listed, but passed:", line)
	}
	for _, line := range unexpected {
		fmt.Println("unexpected failure:", line)
		list = append(list, line+"\n"...)
	}
	switch {
	case len(unexpected) == 0:
		return nil
	case *update:
		return errors.Join(os.MkdirAll(filepath.Dir(listPath), 0o755), os.WriteFile(listPath, list, 0o644))
	}
	return fmt.Errorf("%s: failures that %s does not list: %d; the logs are in %s", name, listPath, len(unexpected), s.logDir(*skein))
}

// runAll runs the files against a server, and returns the results in the order of the files.
func runAll(ctx context.Context, s *suite, server string, files []string) ([]result, error) {
	results, errs := make([][]result, len(files)), make([]error, len(files))
	slots := make(chan struct{}, max(*jobs, 1))
	var wg sync.WaitGroup
	for i, file := range files {
		if strings.HasPrefix(file, clusterTests) { // each starts 20 servers, and several at once time out
			wg.Wait()
		}
		if slots <- struct{}{}; ctx.Err() != nil {
			break
		}
		wg.Go(func() {
			defer func() { <-slots }()
			start := time.Now()
			results[i], errs[i] = s.run(ctx, server, file)
			passed, total := passRate(results[i])
			fmt.Printf("%-50s %4d of %4d  %s\n", file, passed, total, time.Since(start).Round(time.Second))
		})
	}
	wg.Wait()
	return slices.Concat(results...), errors.Join(append(errs, ctx.Err())...)
}

func percent(part, whole int) float64 { return 100 * float64(part) / float64(max(whole, 1)) }
