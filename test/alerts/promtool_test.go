package alerts

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/skeindb/skein/test/proc"
)

const (
	generalRules = "../../deploy/alerts.yml"
	releaseRules = "../../deploy/chart/files/release-alerts.yml"

	// interval is that of scrapes and of evaluations.
	interval = 30 * time.Second
)

// A check is a query, and the values that it must return at the end of a recording, by labels.
type check struct {
	query string
	want  map[string]float64
}

// firing returns the check that, of the alerts that match, exactly the named ones have fired at any time.
func firing(matchers string, names ...string) check {
	c := check{fmt.Sprintf(`max by (alertname) (max_over_time(ALERTS{alertstate="firing",%s}[1d]))`, matchers), map[string]float64{}}
	for _, name := range names {
		c.want[fmt.Sprintf("{alertname=%q}", name)] = 1
	}
	return c
}

// pages is the check that exactly these alerts have paged.
func pages(names ...string) check { return firing(`severity="page"`, names...) }

// fires is the check that these alerts have fired with a severity, whatever others did.
func fires(severity string, names ...string) check {
	return firing(fmt.Sprintf("severity=%q,alertname=~%q", severity, strings.Join(names, "|")), names...)
}

// silent is the check that no alert has fired.
func silent() check { return firing("") }

// evaluate has promtool run the rules over the recording, and then the checks.
func (r *recording) evaluate(checks ...check) {
	r.Helper()
	type object = map[string]any
	var end time.Duration
	for _, p := range r.phases {
		end += p.length
	}

	rules := r.rules()
	used := rules
	var tests []object
	for _, c := range checks {
		want := []object{}
		for labels, value := range c.want {
			want = append(want, object{"labels": labels, "value": value})
		}
		tests = append(tests, object{"expr": c.query, "eval_time": fmt.Sprintf("%.0fs", (end - interval).Seconds()), "exp_samples": want})
		used += " " + c.query
	}
	var input []object
	for series, values := range r.series(used) {
		input = append(input, object{"series": series, "values": values})
	}

	dir := r.TempDir()
	text, err := json.Marshal(object{"rule_files": []string{"rules.yml"}, "evaluation_interval": interval.String(),
		"tests": []object{{"interval": interval.String(), "input_series": input, "promql_expr_test": tests}}})
	r.must(err)
	r.must(os.WriteFile(filepath.Join(dir, "test.yml"), text, 0o600))
	r.must(os.WriteFile(filepath.Join(dir, "rules.yml"), []byte(rules), 0o600))
	if out, err := proc.Run(r.T, proc.ToolPatience, "", "promtool", "test", "rules", filepath.Join(dir, "test.yml")); err != nil {
		r.Errorf("promtool: %v\n%s", err, out)
	}
}

// rules returns the rules that the chart installs for the release "skein" in the namespace "shop".
func (r *recording) rules() string {
	general, err := os.ReadFile(generalRules)
	r.must(err)
	release, err := os.ReadFile(releaseRules)
	r.must(err)

	const groupStart = "  - name: "
	rules := string(general)
	for _, group := range strings.Split(string(release), groupStart)[1:] {
		if name, _, _ := strings.Cut(group, "\n"); slices.Contains(r.groups, name) {
			rules += groupStart + strings.NewReplacer("NAMESPACE", "shop", "RELEASE", "skein").Replace(group)
		}
	}
	return rules
}

// series returns the values over time of the metrics that a text names, in promtool's notation.
func (r *recording) series(text string) map[string]string {
	named := regexp.MustCompile(`\w+`).FindAllString(text, -1)
	slices.Sort(named)
	values := map[string][]string{} // one for each phase
	var began time.Duration
	for i, p := range r.phases {
		for target, scraped := range p.scrapes {
			all := samples{"up": "0"}
			if scraped != nil {
				all = maps.Clone(scraped)
				all["up"] = "1"
			}
			for series, value := range all {
				name, labels, _ := strings.Cut(strings.TrimSuffix(series, "}"), "{")
				if _, ok := slices.BinarySearch(named, name); !ok {
					continue
				}
				if strings.HasSuffix(name, "_timestamp_seconds") && value != "0" { // simulated time begins at 0
					value = fmt.Sprint(began.Seconds() + 1)
				}
				series = name + "{" + target + "," + labels + "}"
				if values[series] == nil {
					values[series] = slices.Repeat([]string{"stale"}, len(r.phases))
				}
				values[series][i] = value
			}
		}
		began += p.length
	}

	notation := map[string]string{}
	for series, byPhase := range values {
		for i, value := range byPhase {
			scrapes := int(r.phases[i].length / interval)
			if strings.HasPrefix(series, "redis_skein_delayed{") && value == "1" && !r.delaysLast {
				notation[series] += " 1"
				value, scrapes = "0", scrapes-1
			}
			notation[series] += strings.Repeat(" "+value, scrapes)
		}
	}
	return notation
}

func (r *recording) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}
