package proc

import (
	"os"
	"testing"
	"time"
)

// Long skips a test under -short, which is how the gate runs. "make nightly" runs the test. Another
// test of the same feature must stay in the gate.
func Long(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("only without -short: make e2e LONG=1")
	}
}

// Timed reports whether limits on wall-clock time are checked. "make bench-limits" asks for that,
// and needs an idle machine.
func Timed() bool { return os.Getenv("SKEIN_TIMED") != "" }

// AtMost logs how long something took. If limits are checked, it fails the test above the limit.
func AtMost(t testing.TB, what string, took, limit time.Duration) {
	t.Helper()
	report := t.Logf
	if took > limit && Timed() {
		report = t.Errorf
	}
	report("%s: %v, limit %v", what, took.Round(100*time.Microsecond), limit)
}
