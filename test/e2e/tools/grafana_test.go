package tools

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/testkit/testport"
	"github.com/skeindb/skein/test/proc"
)

// Every panel of the Grafana board and every alert rule works on what a real Prometheus
// has scraped from a cluster: each query returns data, each rule loads.
func TestBoards(t *testing.T) {
	proc.Long(t)
	prometheus, err := exec.LookPath("prometheus")
	if err != nil {
		t.Skip("there is no prometheus (Debian package prometheus)")
	}
	var ports []int
	for range 7 {
		ports = append(ports, testport.Free(t))
	}
	c := proc.StartCluster(t, 3, 1)
	var targets []string
	for i, n := range c.Nodes {
		n.Must("CONFIG", "SET", "metrics-port", ports[i])
		targets = append(targets, fmt.Sprintf(`"127.0.0.1:%d"`, ports[i]))
	}
	client, over := c.Client(), make(chan struct{})
	var users sync.WaitGroup
	users.Go(func() {
		for i := 0; ; i++ {
			select {
			case <-over:
				return
			default:
			}
			k := fmt.Sprint(i % 100)
			if err := client.Set(context.Background(), k, i, 0).Err(); err != nil {
				t.Error(err)
				return
			}
			client.Get(context.Background(), k)
		}
	})
	defer users.Wait()
	defer close(over)
	dir := t.TempDir()
	rules, err := filepath.Abs("../../../deploy/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	conf := fmt.Sprintf("global: {scrape_interval: 1s, evaluation_interval: 1s}\nrule_files: [%q]\nscrape_configs:\n- {job_name: skein, static_configs: [{targets: [%s]}]}\n", rules, strings.Join(targets, ", "))
	if err := os.WriteFile(filepath.Join(dir, "prometheus.yml"), []byte(conf), 0o644); err != nil {
		t.Fatal(err)
	}
	addr := fmt.Sprintf("127.0.0.1:%d", ports[6])
	cmd := exec.Command(prometheus, "--config.file", filepath.Join(dir, "prometheus.yml"), "--storage.tsdb.path", filepath.Join(dir, "data"), "--web.listen-address", addr)
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd.Stderr = log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Signal(syscall.SIGTERM)
		cmd.Wait()
	})
	ask := func(path string, into any) error {
		r, err := http.Get("http://" + addr + path)
		if err != nil {
			return err
		}
		defer r.Body.Close()
		if r.StatusCode != http.StatusOK {
			return fmt.Errorf("status %d", r.StatusCode)
		}
		return json.NewDecoder(r.Body).Decode(into)
	}

	text, err := os.ReadFile("../../../deploy/grafana.json")
	if err != nil {
		t.Fatal(err)
	}
	var board struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	if err := json.Unmarshal(text, &board); err != nil {
		t.Fatal(err)
	}
	queries := 0
	for _, p := range board.Panels {
		for _, q := range p.Targets {
			queries++
			expr := strings.NewReplacer("$instance", ".*", "[1m]", "[10s]", "[5m]", "[10s]", "[10m]", "[10s]", "[1h]", "[10s]").Replace(q.Expr)
			proc.Wait(t, proc.Patience, "data for "+p.Title, func() string {
				var a struct {
					Data struct{ Result []any }
				}
				if err := ask("/api/v1/query?query="+url.QueryEscape(expr), &a); err != nil {
					return err.Error()
				}
				if len(a.Data.Result) == 0 {
					return expr
				}
				return ""
			})
		}
	}
	if queries < 15 {
		t.Errorf("the board has %d queries", queries)
	}
	var loaded struct {
		Data struct {
			Groups []struct {
				Rules []struct{ Name, Health, LastError string }
			}
		}
	}
	proc.Wait(t, proc.Patience, "the rules", func() string {
		if err := ask("/api/v1/rules", &loaded); err != nil {
			return err.Error()
		}
		for _, r := range loaded.Data.Groups[0].Rules {
			if r.Health != "ok" {
				return r.Name + ": " + r.Health + " " + r.LastError
			}
		}
		return ""
	})
}

// Prometheus scrapes once a minute by default, and a rate needs two samples even if one is late.
func TestBoardsHaveDataAtAScrapeEveryMinute(t *testing.T) {
	text, err := os.ReadFile("../../../deploy/grafana.json")
	if err != nil {
		t.Fatal(err)
	}
	for _, window := range regexp.MustCompile(`\[(\d+[smh])\]`).FindAllSubmatch(text, -1) {
		if d, _ := time.ParseDuration(string(window[1])); d < 4*time.Minute {
			t.Errorf("a query has the window %s", window[0])
		}
	}
}
