package web

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

// The requests go straight to the handler, so that they can name another machine as their sender.
func TestMetricsInProtectedMode(t *testing.T) {
	s := serverWith(t, "metrics-token", "token")
	for _, tt := range []struct {
		from      string
		protected bool
		want      int
	}{
		{"192.0.2.1:5", true, http.StatusForbidden},
		{"192.0.2.1:5", false, http.StatusUnauthorized},
		{"127.0.0.1:5", true, http.StatusUnauthorized},
	} {
		s.Protected = func() bool { return tt.protected }
		w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/metrics", nil)
		r.RemoteAddr = tt.from
		if s.serveMetrics(w, r); w.Code != tt.want {
			t.Errorf("%+v: status %d", tt, w.Code)
		}
	}
}
