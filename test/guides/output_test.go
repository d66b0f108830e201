package guides

import (
	"regexp"
	"strings"
	"testing"
)

// variable matches what differs from run to run: IDs, times of day, durations, sizes and rates.
var variable = regexp.MustCompile(`\b[0-9a-f]{40}\b|\b[0-9a-f]{8}\b|\b\d\d:\d\d:\d\d(\.\d+)?|` +
	`\b\d[\d.,]* ?(µs|ms|s|B|[kKMG]B|bytes|operations?)\b`)

func normalize(line string) string {
	return variable.ReplaceAllString(strings.Join(strings.Fields(line), " "), "#")
}

// missingLine returns the first line of want that got lacks, or "" if got has all in order.
func missingLine(want, got string) string {
	rest := strings.Split(got, "\n")
	for line := range strings.Lines(want) {
		if line = strings.TrimSpace(line); line == "" || line == "..." {
			continue
		}
		pattern := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(normalize(line)), `\.\.\.`, ".*") + "$")
		for len(rest) > 0 && !pattern.MatchString(normalize(rest[0])) {
			rest = rest[1:]
		}
		if len(rest) == 0 {
			return line
		}
		rest = rest[1:]
	}
	return ""
}

func TestMissingLine(t *testing.T) {
	for _, tt := range []struct{ name, want, got, missing string }{
		{"IDs and times may differ", "node 7ac9bed9 in 1.2 s", "node 00112233  in 80 ms", ""},
		{"counts may not", "6 nodes", "5 nodes", "6 nodes"},
		{"dots stand for any text", "a ... z", "a b c z", ""},
		{"a line must match whole", "OK", "NOT OK", "OK"},
		{"lines may be left out", "a\n...\nc", "a\nb\nc", ""},
		{"the order counts", "b\na", "a\nb", "a"},
		{"a line counts once", "OK\nOK", "OK", "OK"},
	} {
		if got := missingLine(tt.want, tt.got); got != tt.missing {
			t.Errorf("%s: missingLine(%q, %q) = %q, want %q", tt.name, tt.want, tt.got, got, tt.missing)
		}
	}
}
