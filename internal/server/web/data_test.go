package web

import (
	"net/http"
	"testing"

	"github.com/skeindb/skein/internal/base/config"
)

// A reader on another machine must not get past protected mode by way of the dashboard's local connection.
func TestDataInProtectedMode(t *testing.T) {
	cfg := config.New()
	if err := cfg.Set([]string{"dashboard-data", "yes"}, true); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		from               string
		protected, refused bool
	}{{"127.0.0.1:5", true, false}, {"10.0.0.9:5", true, true}, {"10.0.0.9:5", false, false}} {
		s := &server{Options: Options{Config: cfg, Protected: func() bool { return tt.protected }}}
		if why := s.dataRefusal(&http.Request{RemoteAddr: tt.from}); (why != "") != tt.refused {
			t.Errorf("%+v: %q", tt, why)
		}
	}
}
