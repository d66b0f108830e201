package health

import (
	"cmp"
	"iter"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/client"
)

// ratio follows the quotient of two counters. Its value is that of the last interval in which the
// denominator grew, unless that ended more than ratioLife ago; the first interval begins with the server's start.
type ratio struct {
	numerator, denominator int64
	value                  *float64 // nil unless the denominator has grown recently
	grew                   time.Time
}

// ratioLife is long enough that a value does not flicker under a light load.
const ratioLife = 5 * time.Second

func (r *ratio) update(now time.Time, numerator, denominator int64) {
	if numerator < r.numerator || denominator < r.denominator { // a restart, or CONFIG RESETSTAT
		*r = ratio{}
	}
	if denominator > r.denominator {
		r.value = new(float64(numerator-r.numerator) / float64(denominator-r.denominator))
		r.grew = now
	} else if now.Sub(r.grew) > ratioLife {
		r.value = nil
	}
	r.numerator, r.denominator = numerator, denominator
}

// housekeeping reports whether a command is one that monitoring tools and other nodes send, whose
// latency says nothing about what applications see.
func housekeeping(command string) bool {
	name, _, _ := strings.Cut(command, "|")
	return slices.Contains([]string{"info", "cluster", "config", "ping", "auth", "hello", "client", "command", "replconf", "psync",
		"slowlog", "latency", "memory", "randomkey", "readonly", "role", "dbsize", "select"}, name)
}

// askMetrics updates the rate, the hit rate and the mean latency of commands.
func (s *source) askMetrics() error {
	request := []string{"INFO", "commandstats"}
	if s.info["skein_version"] != "" { // Redis before 7 takes only one section
		request = append(request, "waitstats", "appstats")
	}
	v, err := s.tell(request...)
	fields := client.Fields(v.Text())
	if HasAppStats(fields) {
		s.info["instantaneous_ops_per_sec"] = fields["app_ops_per_sec"]
		s.info["keyspace_hits"], s.info["keyspace_misses"] = fields["app_keyspace_hits"], fields["app_keyspace_misses"]
	}
	now, hits := time.Now(), number(s.info["keyspace_hits"])
	s.hitRate.update(now, hits, hits+number(s.info["keyspace_misses"]))
	calls, micros := CommandTotals(fields)
	spent := timeSpentOf(fields, micros)
	s.latency.update(now, int64(spent.atThisNode()), calls)
	if err != nil || !s.pointDue {
		return err
	}
	return s.askActivity(fields, calls, spent)
}

// HasAppStats reports whether fields of INFO include section Appstats, which leaves out the commands of dashboards. Other
// servers cannot tell those from the commands of applications.
func HasAppStats(info map[string]string) bool { return info["app_ops_per_sec"] != "" }

// commandRows yields the command and the columns of each row of a family, unless the command is housekeeping.
func commandRows(info map[string]string, family string) iter.Seq2[string, map[string]string] {
	return func(yield func(string, map[string]string) bool) {
		for name, value := range info {
			command, ok := strings.CutPrefix(name, family)
			if ok && !housekeeping(command) && !yield(command, client.Pairs(value)) {
				return
			}
		}
	}
}

// CommandTotals adds up the commands of applications in the fields of INFO appstats, or else of INFO commandstats.
func CommandTotals(info map[string]string) (calls, micros int64) {
	family := "cmdstat_"
	if HasAppStats(info) {
		family = "appstat_"
	}
	for _, row := range commandRows(info, family) {
		micros, calls = micros+number(row["usec"]), calls+number(row["calls"])
	}
	return calls, micros
}

// Latency holds the percentiles of a command's execution time since the server's start, in
// microseconds.
type Latency struct {
	Command string  `json:"command"`
	P50     float64 `json:"p50"`
	P99     float64 `json:"p99"`
	P999    float64 `json:"p999"`
}

func (d *Details) latencies(s *source) error {
	v, err := s.tell("INFO", "appstats")
	if err == nil && !HasAppStats(client.Fields(v.Text())) {
		v, err = s.tell("INFO", "latencystats")
	}
	fields := client.Fields(v.Text())
	for command, row := range commandRows(fields, "apphist_") {
		var h histogram
		h.addRow(row)
		d.Latency = append(d.Latency, Latency{command, h.quantile(0.5), h.quantile(0.99), h.quantile(0.999)})
	}
	for command, row := range commandRows(fields, "latency_percentiles_usec_") {
		get := func(name string) float64 { x, _ := strconv.ParseFloat(row[name], 64); return x }
		d.Latency = append(d.Latency, Latency{command, get("p50"), get("p99"), get("p99.9")})
	}
	slices.SortFunc(d.Latency, func(a, b Latency) int { return cmp.Or(cmp.Compare(b.P99, a.P99), cmp.Compare(a.Command, b.Command)) })
	d.Latency = d.Latency[:min(len(d.Latency), showMost)]
	return err
}

// persistence describes the state of the append-only file and of snapshots in a few words.
func persistence(info map[string]string) string {
	aof := info["aof_enabled"] == "1"
	switch {
	case aof && (info["aof_last_write_status"] == "err" || info["aof_last_bgrewrite_status"] == "err"):
		return "AOF failing"
	case info["rdb_last_bgsave_status"] == "err":
		return "snapshot failed"
	case info["aof_rewrite_in_progress"] == "1":
		return "AOF rewriting"
	case aof:
		return "AOF on"
	case info["rdb_bgsave_in_progress"] == "1":
		return "saving"
	case info["rdb_changes_since_last_save"] == "0":
		return "nothing unsaved"
	}
	age := time.Duration(number(info["server_time_usec"])/1e6-number(info["rdb_last_save_time"])) * time.Second
	switch {
	case info["rdb_saves"] == "0":
		return "not saved yet"
	case age >= 2*time.Hour:
		return "saved " + strconv.Itoa(int(age.Hours())) + " h ago"
	case age >= time.Minute:
		return "saved " + strconv.Itoa(int(age.Minutes())) + " min ago"
	}
	return "saved just now"
}
