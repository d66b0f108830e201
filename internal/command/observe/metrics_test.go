package observe

import (
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/command"
)

// Goal: Prometheus takes the text. Method: every line has the form of the text
// format, a name's samples come together behind one TYPE, no sample twice.
func TestMetricsAreWellFormed(t *testing.T) {
	ob, _ := newTest(t)
	ob.Register(stats.SourceFunc(func(s *stats.Set) {
		if s.Begin(stats.ClusterInfo) {
			s.Gauge("cluster_state", stats.State(true, "ok", "fail"), "State.")
			s.Gauge("cluster_slots_fail", stats.Int(3), "Slots.")
		}
		if s.Begin(stats.Replication) {
			s.Row("slave", "0", stats.Col("ip", stats.String("10.0.0.1")), stats.Col("port", stats.Int(7001)),
				stats.Col("state", stats.String("online")), stats.Col("offset", stats.Int(14)), stats.Col("lag", stats.Seconds(1)))
			s.Gauge("master_link_status", stats.State(false, "up", "down"), "Link.")
		}
	}))
	ob.o.Engine.Stats.CountError(`ODD"\thing x`)
	for _, nanos := range []int64{500, 7500} {
		ob.o.Engine.Stats.CountCall(ob.o.Engine.Table.ByName("slowlog|get"), nanos)
	}
	text := string(ob.Metrics())
	form := regexp.MustCompile(`^(redis_[a-z_0-9]+)(\{([a-z_]+="([^"\\]|\\.)*",?)+\})? -?[0-9.e+-]+$`)
	current, seen, samples := "", map[string]bool{}, map[string]bool{}
	for _, line := range strings.Split(strings.TrimSuffix(text, "\n"), "\n") {
		if rest, ok := strings.CutPrefix(line, "# TYPE "); ok {
			current, _, _ = strings.Cut(rest, " ")
			if seen[current] {
				t.Errorf("two TYPE lines for %s", current)
			}
			seen[current] = true
			continue
		}
		if strings.HasPrefix(line, "# HELP ") {
			continue
		}
		m := form.FindStringSubmatch(line)
		if m != nil && (m[1] == current+"_bucket" || m[1] == current+"_sum" || m[1] == current+"_count") {
			m[1], m[2] = current, m[1]+m[2]
		}
		if m == nil || m[1] != current {
			t.Errorf("line %q under %s", line, current)
			continue
		}
		if samples[m[1]+m[2]] {
			t.Errorf("sample %s twice", m[1]+m[2])
		}
		samples[m[1]+m[2]] = true
	}
	for _, want := range []string{"redis_up 1\n", "redis_cluster_state 1\n", "redis_cluster_slots_fail 3\n", "redis_master_link_up 0\n",
		`redis_connected_slave_offset_bytes{slave_ip="10.0.0.1",slave_port="7001",slave_state="online"} 14` + "\n",
		`redis_commands_total{cmd="slowlog|get"} 2` + "\n", `redis_commands_duration_seconds_total{cmd="slowlog|get"} 0.000008` + "\n",
		`redis_errors_total{err="OTHER"} 1` + "\n", "# TYPE redis_commands_processed_total counter\n",
		`redis_commands_latencies_usec_bucket{cmd="slowlog|get",le="8"} 2` + "\n", `redis_commands_latencies_usec_bucket{cmd="slowlog|get",le="+Inf"} 2` + "\n",
		`redis_commands_latencies_usec_sum{cmd="slowlog|get"} 8` + "\n"} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
}

func TestHelpNamesEverySubcommand(t *testing.T) {
	ob, _ := newTest(t)
	for _, name := range []string{"slowlog", "latency", "memory"} {
		container := ob.o.Engine.Table.ByName(name)
		for _, s := range container.Subs {
			if s.Name != "help" {
				continue
			}
			text := run(ob, s)
			for _, s := range container.Subs {
				if !strings.Contains(text, "\r\n+"+strings.ToUpper(s.Name)) {
					t.Errorf("%s HELP says nothing of %s", name, s.Name)
				}
			}
		}
	}
}

// run carries out a command without arguments.
func run(ob *Observer, s *command.Spec) string {
	var c command.Ctx
	c.Writer = new(resp.Writer)
	c.Env = ob.o.Engine.Env
	c.Reset(s, [][]byte{[]byte(s.Parent.Name), []byte(s.Name)})
	s.Run(&c)
	return string(c.Writer.Buf)
}

// A script chooses the first word of its error, and a replica its address. Neither may break the page,
// and the first may be user data.
func TestMetricsHaveNoTextsOfScriptsAndAreUTF8(t *testing.T) {
	ob, _ := newTest(t)
	ob.Register(stats.SourceFunc(func(s *stats.Set) {
		if s.Begin(stats.Replication) {
			s.Row("slave", "0", stats.Col("ip", stats.String("\xfe\"\\")), stats.Col("port", stats.Int(7001)),
				stats.Col("state", stats.String("online")), stats.Col("offset", stats.Int(14)), stats.Col("lag", stats.Seconds(1)))
		}
	}))
	for _, text := range []string{"shop:\xfe\x81 is locked", "CARD4711 is locked", "WRONGTYPE Operation"} {
		ob.o.Engine.Stats.CountError(text)
	}
	text := string(ob.Metrics())
	if !utf8.ValidString(text) || !strings.Contains(text, `\"\\",slave_port`) || strings.Contains(text, "shop:") || strings.Contains(text, "CARD") ||
		!strings.Contains(text, `redis_errors_total{err="OTHER"} 2`) || !strings.Contains(text, `redis_errors_total{err="WRONGTYPE"} 1`) {
		t.Errorf("got:\n%s", text)
	}
}
