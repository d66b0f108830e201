package peers

import (
	"testing"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/cluster/model"
)

func TestPort(t *testing.T) {
	both, onlyTLS := model.Addr{Port: 1, TLSPort: 2}, model.Addr{TLSPort: 2}
	for _, tt := range []struct {
		name, tlsReplication string
		addr                 model.Addr
		rights               Rights
		want                 string
	}{
		{"without TLS", "no", both, Replication, "1"},
		{"passwords go as replication does", "yes", both, Replication, "2"},
		{"commands do not", "yes", both, Internal, "1"},
		{"a command for a node without a plain port", "no", onlyTLS, Internal, "2"},
		{"a probe of such a node", "no", onlyTLS, Partner, "2"},
	} {
		p := New(t.Context(), Options{Config: config.New()})
		if err := p.o.Config.Set([]string{"tls-replication", tt.tlsReplication}, true); err != nil {
			t.Fatal(err)
		}
		if port, tls := p.Port(tt.addr, tt.rights); port != tt.want || tls != (port == "2") {
			t.Errorf("%s: port %s, TLS %v; want port %s", tt.name, port, tls, tt.want)
		}
	}
}
