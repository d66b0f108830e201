package guides

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/skeindb/skein/test/proc"
)

var update = flag.Bool("update", false, "replace output blocks that no longer match by the real output")

func TestMain(m *testing.M) {
	code := m.Run()
	proc.RemoveBinary()
	os.Exit(code)
}

// atOnce is how many scenarios run together. They mostly wait for timeouts, so this does not
// depend on the number of processors, as t.Parallel would.
const atOnce = 8

func TestGuides(t *testing.T) {
	t.Parallel()
	var pages []string
	for _, dir := range []string{"guides", "oncall"} {
		found, err := filepath.Glob(root + "/docs/" + dir + "/*.md")
		if err != nil || len(found) == 0 {
			t.Fatalf("no pages found in docs/%s: %v", dir, err)
		}
		pages = append(pages, found...)
	}
	createCluster := parseGuide(t, root+"/docs/guides/create-cluster.md")[0].steps
	var scenarios []scenario
	for _, page := range pages {
		for _, sc := range parseGuide(t, page) {
			if sc.machines {
				continue
			}
			if sc.cluster {
				sc.steps = slices.Concat(createCluster, sc.steps)
			}
			if sc.nodes {
				sc.steps, sc.needs = slices.Concat(createNodes(t), sc.steps), append(sc.needs, "openssl")
			}
			scenarios = append(scenarios, sc)
		}
	}
	// The long ones start first, so that the test ends sooner.
	slices.SortStableFunc(scenarios, func(a, b scenario) int { return len(b.steps) - len(a.steps) })
	var (
		wg    sync.WaitGroup
		slots = make(chan struct{}, atOnce)
		edits edits
	)
	for _, sc := range scenarios {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			t.Run(sc.name, func(t *testing.T) {
				for _, program := range sc.needs {
					if _, err := exec.LookPath(program); err != nil {
						t.Skip(err)
					}
				}
				sh := newShell(t)
				if sc.nodes {
					sh.standIns = machinesOnLoopback(filepath.Join(sh.dir, "work"))
				}
				for _, st := range sc.steps {
					runStep(t, sh, st, &edits)
				}
			})
		})
	}
	wg.Wait()
	edits.apply(t)
}

func runStep(t *testing.T, sh *shell, st step, edits *edits) {
	if st.file != "" {
		st.script = fmt.Sprintf("cat >%s <<'END OF FILE'\n%sEND OF FILE", st.file, st.script)
	}
	if st.condition != "" {
		if _, err := sh.run(st.condition); err != nil {
			t.Logf("%s:%d: skipped, because this fails: %s", st.page, st.line, st.condition)
			return
		}
	}
	for began := time.Now(); ; time.Sleep(300 * time.Millisecond) {
		got, err := sh.run(st.script)
		switch {
		case st.fails && err == nil:
			err = errors.New("the commands succeeded, but should fail")
		case st.fails:
			err = nil
		}
		lastTry := !st.wait || time.Since(began) > patience
		if err == nil && st.output != nil {
			want, seen := st.output.text, sh.shown(got)
			if st.numbers {
				want, seen = withoutNumbers(want), withoutNumbers(seen)
			}
			if line := missingLine(want, seen); line != "" && *update && lastTry {
				edits.add(st, sh.shown(got))
			} else if line != "" {
				err = fmt.Errorf("the output lacks the line %q", line)
			}
		}
		if err == nil {
			t.Logf("%s:%d took %.1f s:\n%s", filepath.Base(st.page), st.line, time.Since(began).Seconds(), sh.shown(got))
			return
		}
		if lastTry {
			t.Fatalf("%s:%d: %v\n%s\noutput:\n%s\n%s", st.page, st.line, err, st.script, sh.shown(got), sh.logs())
		}
	}
}

// edits collects the output blocks that -update replaces.
type edits struct {
	mu    sync.Mutex
	pages map[string]map[int]string // by page and line of the opening fence
}

func (e *edits) add(st step, output string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.pages == nil {
		e.pages = map[string]map[int]string{}
	}
	if e.pages[st.page] == nil {
		e.pages[st.page] = map[int]string{}
	}
	e.pages[st.page][st.output.line] = output
}

func (e *edits) apply(t *testing.T) {
	for page, outputs := range e.pages {
		var b strings.Builder
		lines := strings.SplitAfter(readFile(t, page), "\n")
		for i := 0; i < len(lines); i++ {
			b.WriteString(lines[i])
			output, ok := outputs[i+1]
			if !ok {
				continue
			}
			indent, _, _ := strings.Cut(lines[i], "```")
			for line := range strings.SplitSeq(strings.Trim(output, "\n"), "\n") {
				b.WriteString(strings.TrimRight(indent+line, " ") + "\n")
			}
			for strings.TrimSpace(lines[i+1]) != "```" {
				i++
			}
		}
		if err := os.WriteFile(page, []byte(b.String()), 0o644); err != nil {
			t.Error(err)
		}
	}
}
