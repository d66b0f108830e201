// Package results runs the benchmarks, and puts their output between the marks of the page of results.
// The page is the only record: its summary and the README's rows are derived from its tables (page.go),
// so any part can be measured again alone.
package results

import (
	"cmp"
	"context"
	"debug/buildinfo"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/skeindb/skein/test/bench/rig"
)

const (
	pagePath   = "docs/reference/performance.md"
	readmePath = "README.md"
	draftDir   = "bin/draft"
)

// Run measures the parts, and writes the pages after each one.
func Run(r *rig.Rig, parts []string) {
	only := r.Flags.String("only", "", "the parts to measure, with commas between them (default: all)")
	draft := r.Flags.Bool("draft", false, "accept a busy machine, and write copies of the pages in "+draftDir+"; --quick also selects small sizes")
	limit := r.Flags.Duration("limit", time.Hour, "when to give up the parts that have not finished; one part may take two fifths of it")
	r.Parse("--draft")
	*draft = *draft || r.Quick
	ctx, cancel := context.WithTimeout(context.Background(), *limit)
	defer cancel()
	if len(r.Peers) != 2 || !r.Peers[0].Is("Redis 8.8.") || !r.Peers[1].Is("Valkey 9.1.") {
		rig.Check(errors.New("PEERS must name a folder with redis-server-8.8 and valkey-server 9.1; scripts/peers.sh installs them"))
	}
	if *only != "" {
		wanted := strings.Split(*only, ",")
		for _, name := range wanted {
			if !slices.Contains(parts, name) {
				rig.Check(fmt.Errorf("no part is called %q; the parts are %s", name, strings.Join(parts, ",")))
			}
		}
		parts = wanted
	}
	rig.Check(checkPackages(parts))
	files, idle := pages{pagePath, readmePath}, awaitIdle
	if *draft {
		files, idle = rig.Must(files.copyTo(draftDir)), func() error { return nil }
	}
	rig.Check(idle())

	stamp := fmt.Sprintf("%s: %s beside %s and %s, on %s", time.Now().UTC().Format(time.DateOnly), build(r.Skein), r.Peers[0].Name, r.Peers[1].Name, rig.Machine())
	rig.Progress("%s", stamp)
	rig.Check(measureAll(files, parts, stamp, func(part string) (string, error) {
		if ctx.Err() != nil {
			return "", errors.New("no time is left; --limit allows more")
		}
		if err := idle(); err != nil {
			return "", err
		}
		ctx, cancel := context.WithTimeout(ctx, *limit*2/5)
		defer cancel()
		return runPart(ctx, r, part)
	}))
	rig.Progress("wrote %s and %s", files.page, files.readme)
}

// measureAll goes on after a part has failed, and names such parts in its error.
func measureAll(files pages, parts []string, stamp string, measure func(part string) (string, error)) error {
	var failed []string
	for _, part := range parts {
		began := time.Now()
		tables, err := measure(part)
		if err == nil {
			err = files.record(part, tables, stamp)
		}
		if err != nil {
			failed = append(failed, part)
			rig.Progress("== %s FAILED: %v", part, err)
		} else {
			rig.Progress("== %s took %.0f s", part, time.Since(began).Seconds())
		}
	}
	if failed != nil {
		return fmt.Errorf("%d of %d parts are written to %s; the others keep their earlier tables and dates. Repeat them with ONLY=%s",
			len(parts)-len(failed), len(parts), files.page, strings.Join(failed, ","))
	}
	return nil
}

// runPart gives a part its own process, because parts change their CPU affinity, and its own process group
// and folder, so that nothing outlives it.
func runPart(ctx context.Context, r *rig.Rig, part string) (string, error) {
	dir := rig.Must(os.MkdirTemp(r.Dir, part))
	defer os.RemoveAll(dir)
	cmd := exec.Command(rig.Must(os.Executable()), part, "--skein", r.Skein.Path(), "--peer", r.Peers[0].Path(), "--peer", r.Peers[1].Path(),
		fmt.Sprint("--quick=", r.Quick))
	var out strings.Builder
	cmd.Stdout, cmd.Stderr, cmd.Env = io.MultiWriter(&out, os.Stdout), os.Stderr, append(os.Environ(), "TMPDIR="+dir)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	p := r.SpawnCommand(cmd)
	defer context.AfterFunc(ctx, p.Kill)()
	if err := p.Wait(); err != nil {
		return "", cmp.Or(ctx.Err(), err)
	}
	return out.String(), nil
}

// build returns Skein's version, and says so if the binary is slower than a release.
func build(skein rig.Program) string {
	version := skein.Version[strings.LastIndex(skein.Version, "\n")+1:]
	for _, s := range rig.Must(buildinfo.ReadFile(skein.Path())).Settings {
		if s.Key == "-pgo" && s.Value != "off" {
			return version
		}
	}
	return version + " (without profile-guided optimization)"
}

// checkPackages finds a missing Debian package before the run, not at its end.
func checkPackages(parts []string) (err error) {
	const images = "/usr/share/datasets/fashion-mnist"
	for _, need := range []struct{ part, name, pattern string }{
		{"modules", "dataset-fashion-mnist", images},
		{"search", "dataset-fashion-mnist", images},
		{"search", "dict-gcide", "/usr/share/dictd/gcide.dict.dz"},
		{"search", "python3-hnswlib", "/usr/lib/python3/dist-packages/hnswlib*"},
		{"everyday", "linux-perf", "/usr/bin/perf"},
		{"proxy", "nutcracker", "/usr/*bin/nutcracker"},
	} {
		if found, _ := filepath.Glob(need.pattern); found == nil && slices.Contains(parts, need.part) {
			err = errors.Join(err, fmt.Errorf("the part %s needs the Debian package %s", need.part, need.name))
		}
	}
	return err
}

// awaitIdle gives the machine ten seconds to have one quiet second. The load average would not do,
// because it remembers the previous part.
func awaitIdle() (err error) {
	stat := func() string { return string(rig.Must(os.ReadFile("/proc/stat"))) }
	for range 10 {
		before := stat()
		time.Sleep(time.Second)
		if err = checkIdle(before, stat()); err == nil {
			break
		}
	}
	return err
}

// checkIdle compares two readings of /proc/stat that are a second apart, so that a tick is 1 % of a core.
// The kernel may use more than programs, because it still frees the files of the previous part.
func checkIdle(before, after string) error {
	var user, nice, system [2]int
	for i, text := range []string{before, after} {
		if _, err := fmt.Sscanf(text, "cpu %d %d %d", &user[i], &nice[i], &system[i]); err != nil {
			return fmt.Errorf("/proc/stat: %w", err)
		}
	}
	if programs, kernel := user[1]-user[0]+nice[1]-nice[0], system[1]-system[0]; programs > 10 || kernel > 30 {
		return fmt.Errorf("the machine is busy: other work takes %d%% of a core. Stop it, or use TRIAL=1, which leaves the real pages alone", programs+kernel)
	}
	return nil
}
