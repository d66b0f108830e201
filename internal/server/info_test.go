package server

import (
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/config"
)

// Goal: tools that read redis-server's INFO find every field, in the same section and order,
// although many packages contribute. The file holds the names that 7.0.15 prints.
func TestInfoHasTheFieldsOfRedis(t *testing.T) {
	golden, err := os.ReadFile("testdata/info-7.0.15.txt")
	if err != nil {
		t.Fatal(err)
	}
	p := start(t, serverCommand)
	p.expect(t, "DBSIZE ~> :0")
	var got []string
	for line := range strings.SplitSeq(p.raw(t, "INFO", "everything"), "\r\n") {
		name, _, _ := strings.Cut(line, ":")
		got = append(got, name)
	}
	for want := range strings.SplitSeq(string(golden), "\n") {
		if want == "" {
			continue
		}
		at := slices.Index(got, want)
		if at < 0 {
			t.Fatalf("INFO lacks %q, or has it too early", want)
		}
		got = got[at+1:]
	}
}

// Goal: INFO reports what the server does, not what it was asked to do or what Redis would do.
func TestInfoIsTrue(t *testing.T) {
	start(t, serverCommand, "--hz", "100").expect(t, `
		INFO server => multiplexing_api:(epoll|kqueue) .* hz:10 configured_hz:100\b
		INFO cpu => used_cpu_sys_main_thread:0.000000 used_cpu_user_main_thread:0.000000 used_active_time_main_thread:0.000000`)
}

// Goal: dashboards keep working. A metric would vanish unnoticed if its field were renamed. The
// file holds the names and types that an idle standalone server has exported in earlier releases.
func TestMetricsKeepTheirNames(t *testing.T) {
	golden, err := os.ReadFile("testdata/metrics.txt")
	if err != nil {
		t.Fatal(err)
	}
	cfg := config.New()
	if err := cfg.Assign("dir", t.TempDir()); err != nil {
		t.Fatal(err)
	}
	s, err := NewIn(Env{Guest: true}, cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer s.abandon()
	got := string(s.observer.Metrics())
	for want := range strings.Lines(string(golden)) {
		if !strings.Contains(got, "# TYPE "+want) {
			t.Errorf("/metrics lacks %s", want)
		}
	}
}
