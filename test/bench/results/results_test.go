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
}

// A second run measures one part again, while the other part fails.
func TestFailedPartKeepsItsTableAndDate(t *testing.T) {
	marks := func(name string) string { return "<!--" + name + "-->\n<!--/" + name + "-->\n" }
	files := pages{filepath.Join(t.TempDir(), "page"), filepath.Join(t.TempDir(), "readme")}
	if err := files.write(marks("runs")+marks("behind")+"## Loading\n"+marks("load")+"## Tails\n"+marks("tails"), marks("results")); err != nil {
		t.Fatal(err)
	}
	const header = "| ms | Skein | Redis | Valkey | Ratio |\n|---|---|---|---|---|\n"
	const slow, fast = header + "| Full sync | 4 | 2 | 3 | **2.00** |", header + "| Full sync | 1 | 2 | 3 | 0.50 |"
	parts := []string{"load", "tails"}
	if err := measureAll(files, parts, "Monday", func(string) (string, error) { return slow, nil }); err != nil {
		t.Fatal(err)
	}
	err := measureAll(files, parts, "Friday", func(part string) (string, error) {
		return fast, map[string]error{"load": errors.New("broken")}[part]
	})
	if err == nil || !strings.HasSuffix(err.Error(), "ONLY=load") {
		t.Errorf("error %v does not name the failed part", err)
	}
	for _, bad := range [][2]string{{"unmarked", fast}, {"load", header}, {"tails", header + "| Renamed | 1 | 2 | 3 | 0.50 |"}} {
		if files.record(bad[0], bad[1], "Sunday") == nil {
			t.Errorf("record accepts %q", bad)
		}
	}
	page, readme, _ := files.read()
	for mark, want := range map[string]string{"load": slow, "tails": fast, "behind": "| Section | Measurement | Skein | Ratio |\n|---|---|---|---|\n| Loading | Full sync (ms) | 4 | 2.00 |",
		"runs": "- Monday. Parts: load.\n- Friday. Parts: tails."} {
		if got := block(page, mark); got != want {
			t.Errorf("%s = %q, want %q", mark, got, want)
		}
	}
	if want := "ms | 1 | 2 | 3 |\n\nMeasured on Friday."; !strings.HasSuffix(block(readme, "results"), want) {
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
