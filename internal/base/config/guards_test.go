package config

import (
	"strings"
	"testing"
)

func TestHalfConfiguredGuardsAreRefused(t *testing.T) {
	for _, tt := range []struct{ settings, want string }{
		{"metrics-user a", "metrics-password is not"},
		{"metrics-user a metrics-token t", "metrics-password is not"},
		{"metrics-user a metrics-password p", ""},
		{"metrics-password p", ""},
		{"cluster-secret none", "anyone can guess"},
		{"cluster-secret s cluster-secret-also none", ""},
		{"tls-auth-clients-user CN tls-auth-clients no", "no client would be asked"},
		{"tls-auth-clients-user CN tls-auth-clients optional", ""},
	} {
		words := strings.Fields(tt.settings)
		var lines string
		for i := 0; i < len(words); i += 2 {
			lines += words[i] + " " + words[i+1] + "\n"
		}
		for how, err := range map[string]error{"start": Loader{}.Load(New(), CommandLine{Options: lines}, nil), "CONFIG SET": New().Set(words, true)} {
			if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
				t.Errorf("%s with %s: got %v, want %q", how, tt.settings, err, tt.want)
			}
		}
	}
	c := New()
	if err := c.Set([]string{"metrics-user", "a", "metrics-password", "p"}, true); err != nil {
		t.Fatal(err)
	}
	if err := c.Set([]string{"metrics-password", ""}, true); err == nil || c.MetricsPassword.Get() != "p" {
		t.Errorf("removing the password alone: %v, and it is %q", err, c.MetricsPassword.Get())
	}
}
