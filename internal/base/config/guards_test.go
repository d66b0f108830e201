package config

import (
	"slices"
	"strings"
	"testing"
)

func TestGuardsRefuseOnlyWhatLeavesAPortOpen(t *testing.T) {
	const unasked = "tls-auth-clients-user CN tls-auth-clients no"
	for _, tt := range []struct{ before, settings, want string }{
		{"metrics-port 1", "metrics-user a", "refused"},
		{"metrics-port 1", "metrics-user a metrics-token t", "refused"},
		{"metrics-port 1", "metrics-user a metrics-password p", ""},
		{"metrics-port 1", "metrics-password p", ""},
		{"metrics-user a", "metrics-port 1", "refused"},
		{"", "metrics-user a", "warned"},
		{"cluster-enabled yes", "cluster-secret none", "refused"},
		{"cluster-enabled yes", "cluster-secret s cluster-secret-also none", ""},
		{"", "cluster-secret none", "warned"},
		{"tls-port 1", unasked, "refused"},
		{"tls-proxy-port 1", unasked, "refused"},
		{unasked, "tls-port 1", "refused"},
		{"tls-port 1 requirepass p", unasked, "warned"},
		{"tls-port 1", unasked + " requirepass p", "warned"},
		{"", unasked, "warned"},
		{"tls-port 1", "tls-auth-clients-user CN tls-auth-clients optional", ""},
	} {
		for _, steps := range [][2]string{{tt.before + " " + tt.settings, ""}, {tt.before, tt.settings}} {
			c, lines, got := New(), "", ""
			for pair := range slices.Chunk(strings.Fields(steps[0]), 2) {
				lines += strings.Join(pair, " ") + "\n"
			}
			err := Loader{}.Load(c, CommandLine{Options: lines}, nil)
			if err == nil {
				err = c.WatchGuards(func() bool { return c.RequirePass.Get() != "" }, func(string) { got = "warned" })
			}
			if err == nil && steps[1] != "" {
				err = c.Set(strings.Fields(steps[1]), true)
			}
			if err != nil {
				got = "refused"
			}
			if got != tt.want {
				t.Errorf("start with %q, then CONFIG SET %q: got %q (%v), want %q", steps[0], steps[1], got, err, tt.want)
			}
		}
	}
	c := New()
	if err := c.Set([]string{"metrics-port", "1", "metrics-user", "a", "metrics-password", "p"}, true); err != nil {
		t.Fatal(err)
	}
	if err := c.Set([]string{"metrics-password", ""}, true); err == nil || c.MetricsPassword.Get() != "p" {
		t.Errorf("removing the password alone: %v, and it is %q", err, c.MetricsPassword.Get())
	}
}
