package results

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"
)

func TestSummariesAgreeWithTables(t *testing.T) {
	page, readme, err := pages{"../../../" + pagePath, "../../../" + readmePath}.read()
	if err != nil {
		t.Fatal(err)
	}
	if want, err := headlineTable(page); err != nil || block(readme, "results") != want {
		t.Errorf("the README's results differ from %s (%v); want\n%s", pagePath, err, want)
	}
	if want := behind(page); block(page, "behind") != want {
		t.Errorf("the rows where Skein does not lead are\n%s", want)
	}
	if want := listRuns(page, parseRuns(block(page, "runs"))); block(page, "runs") != want {
		t.Errorf("the list of runs is\n%s", want)
	}
}

func TestClearlyBehind(t *testing.T) {
	for cell, want := range map[string]bool{"**1.10**": true, "**0.84**": true, "**1,200**": true,
		"**1.09**": false, "**1.00**": false, "**0.95**": false, "0.50": false, "3.17": false} {
		if got := clearlyBehind(cell); got != want {
			t.Errorf("clearlyBehind(%q) = %v, want %v", cell, got, want)
		}
	}
}

// A second run measures one part again, while the other part fails.
func TestFailedPartKeepsItsTableAndDate(t *testing.T) {
	marks := func(name string) string { return "<!--" + name + "-->\n<!--/" + name + "-->\n" }
	files := pages{filepath.Join(t.TempDir(), "page"), filepath.Join(t.TempDir(), "readme")}
	if err := files.write(marks("runs")+marks("behind")+"## Loading\n"+marks("load")+"## Failover\n"+marks("failover"), marks("results")); err != nil {
		t.Fatal(err)
	}
	const header = "| ms | Skein | Redis | Valkey | Ratio |\n|---|---|---|---|---|\n"
	const slow, fast = header + "| Median after a kill | 4 | 2 | 3 | **2.00** |", header + "| Median after a kill | 1 | 2 | 3 | 0.50 |"
	parts := []string{"load", "failover"}
	if err := measureAll(files, parts, "Monday", func(string) (string, error) { return slow, nil }); err != nil {
		t.Fatal(err)
	}
	err := measureAll(files, parts, "Friday", func(part string) (string, error) {
		return fast, map[string]error{"load": errors.New("broken")}[part]
	})
	if err == nil || !strings.HasSuffix(err.Error(), "ONLY=load") {
		t.Errorf("error %v does not name the failed part", err)
	}
	for _, bad := range [][2]string{{"unmarked", fast}, {"load", header}, {"failover", header + "| Renamed | 1 | 2 | 3 | 0.50 |"}} {
		if files.record(bad[0], bad[1], "Sunday") == nil {
			t.Errorf("record accepts %q", bad)
		}
	}
	page, readme, _ := files.read()
	for mark, want := range map[string]string{"load": slow, "failover": fast, "behind": "| Section | Measurement | Skein | Ratio |\n|---|---|---|---|\n| Loading | Median after a kill (ms) | 4 | 2.00 |",
		"runs": "- Monday. <!--parts: load-->\n- Friday. Only for: Failover. <!--parts: failover-->"} {
		if got := block(page, mark); got != want {
			t.Errorf("%s = %q, want %q", mark, got, want)
		}
	}
	if want := "seconds | 1 | 2 | 3 |\n\nMeasured on Friday."; !strings.HasSuffix(block(readme, "results"), want) {
		t.Errorf("the README has %q, want the end %q", readme, want)
	}
}

func TestCheckIdle(t *testing.T) {
	for after, idle := range map[string]bool{"cpu  103 100 105 9\n": true, "cpu  150 100 100 9\n": false,
		"cpu  100 150 100 9\n": false, "cpu  100 100 150 9\n": false, "": false} {
		if err := checkIdle("cpu  100 100 100 9\n", after); (err == nil) != idle {
			t.Errorf("checkIdle(%q) = %v, want idle: %v", after, err, idle)
		}
	}
}
