package clusteradmin

import (
	"testing"

	"github.com/skeindb/skein/internal/base/client"
)

func TestSuggestionHasTheFlagsButNotThePassword(t *testing.T) {
	admin := &tool{user: "admin", password: "secret", tls: client.TLS{Enabled: true, CACert: "my ca.crt"}}
	const want = "skein cluster unshard --tls --cacert 'my ca.crt' --user admin '[::1]:7000' 1"
	if got := admin.suggest("skein cluster unshard", "[::1]:7000", "1"); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
