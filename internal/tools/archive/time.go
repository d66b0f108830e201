package archive

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// Time is Unix time in nanoseconds, by the clock of the machine that ran the backup. Zero means none.
type Time int64

// Forever is later than all other times.
const Forever Time = math.MaxInt64

// TimeOf converts t.
func TimeOf(t time.Time) Time { return Time(t.UnixNano()) }

// UTC converts t.
func (t Time) UTC() time.Time { return time.Unix(0, int64(t)).UTC() }

// Add returns t+d.
func (t Time) Add(d time.Duration) Time { return t + Time(d) }

// Sub returns t-u.
func (t Time) Sub(u Time) time.Duration { return time.Duration(t - u) }

// String returns t in the form of RFC 3339, in UTC, with as many digits as ParseTime needs to
// return t again.
func (t Time) String() string {
	layout := "2006-01-02T15:04:05.000Z"
	if t%Time(time.Millisecond) != 0 {
		layout = "2006-01-02T15:04:05.000000000Z"
	}
	return t.UTC().Format(layout)
}

// MarshalText implements encoding.TextMarshaler.
func (t Time) MarshalText() ([]byte, error) { return []byte(t.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (t *Time) UnmarshalText(text []byte) error {
	parsed, err := time.Parse(time.RFC3339Nano, string(text))
	*t = TimeOf(parsed)
	return err
}

// ParseTime reads a time as people write it: RFC 3339, a local date and time, Unix seconds, or a
// period before now such as "10m ago".
func ParseTime(text string, now time.Time) (Time, error) {
	t, ok := parseTime(text, now)
	if !ok || t.Year() < 2000 || t.Year() > 2200 {
		return 0, fmt.Errorf(`cannot read the time %q; write it like 2026-03-01T12:30:00Z, "2026-03-01 12:30:00" (local time) or "10m ago"`, text)
	}
	return TimeOf(t), nil
}

func parseTime(text string, now time.Time) (time.Time, bool) {
	if period, ok := strings.CutSuffix(text, " ago"); ok {
		d, err := ParsePeriod(period)
		return now.Add(-d), err == nil
	}
	if seconds, err := time.ParseDuration(text + "s"); err == nil && strings.Trim(text, "0123456789.") == "" {
		return time.Unix(0, int64(seconds)), true
	}
	for _, layout := range []string{time.RFC3339Nano, "2006-01-02T15:04:05Z0700", "2006-01-02T15:04:05", "2006-01-02T15:04"} {
		if t, err := time.ParseInLocation(layout, strings.Replace(text, " ", "T", 1), now.Location()); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}

// ParsePeriod is time.ParseDuration for periods that are not negative. It also reads whole days: "7d".
func ParsePeriod(text string) (time.Duration, error) {
	if days, ok := strings.CutSuffix(text, "d"); ok {
		if n, err := strconv.ParseUint(days, 10, 15); err == nil {
			return time.Duration(n) * 24 * time.Hour, nil
		}
	}
	d, err := time.ParseDuration(text)
	if err != nil || d < 0 {
		return 0, fmt.Errorf("cannot read the period %q; write it like 90s, 6h or 7d", text)
	}
	return d, nil
}
