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

var addressOrNumber = regexp.MustCompile(`\d+(\.\d+)*`)

// withoutNumbers replaces all numbers in text by "#", except IP addresses.
func withoutNumbers(text string) string {
	return addressOrNumber.ReplaceAllStringFunc(variable.ReplaceAllString(text, "#"), func(n string) string {
		if strings.Count(n, ".") == 3 {
			return n
		}
		return "#"
	})
}

func TestWithoutNumbers(t *testing.T) {
	const text, want = "10.0.0.1:58374 made 12345678 commands wait 1.2 s, 99.9%", "10.0.0.1:# made # commands wait #, #%"
	if got := withoutNumbers(text); got != want {
		t.Errorf("withoutNumbers(%q) = %q, want %q", text, got, want)
	}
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
