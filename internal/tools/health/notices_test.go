package health

import (
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/client"
)

// Each row changes what one node of a healthy cluster says.
func TestPartialFaultsAndNotices(t *testing.T) {
	const cert = "tls_server_cert_serial:01 tls_server_cert_expires_in_seconds:"
	for _, tt := range []struct{ name, node, fields, table, level, want string }{
		{"a new gap", primaryB, "cluster_safe_gaps:2 cluster_safe_last_gap_time:86400", "", OK, "2 gaps in its safe writes, the latest at 1970-01-02"},
		{"a past gap", primaryB, "cluster_safe_gaps:1", "", OK, "before the node's last start"},
		{"13 days left", primaryB, cert + "1123200", "", OK, "certificate of 10.0.0.2:7000 expires in 13 days"},
		{"15 days left", primaryB, cert + "1296000", "", OK, ""},
		{"expired", primaryB, cert + "-5", "", OK, "certificate of 10.0.0.2:7000 has expired"},
		{"an expired CA in a bundle", primaryB, "tls_ca_cert_serial:02 tls_ca_cert_expires_in_seconds:-5", "", OK, "has expired"},
		{"no certificate", primaryB, "tls_ca_cert_serial:none tls_ca_cert_expires_in_seconds:0", "", OK, ""},
		{"stalled writes", primaryB, "cluster_safe_stalled:1", "", Alarm, "no write has been confirmed"},
		{"an idle link", replicaB, "master_last_io_seconds_ago:9", "", OK, ""},
		{"a silent link", replicaB, "master_last_io_seconds_ago:20", "", Warning, "cannot reach primary"},
		{"a silent link with safe writes", replicaB, "master_last_io_seconds_ago:3 cluster_my_health:not-in-sync", "", Warning, "cannot reach primary"},
		{"a silent bus", replicaB, "", table("x master", "x master,fail?"), Warning, "cannot reach primary"},
	} {
		at, asked := sources(table()), map[string]bool{}
		for addr := range at {
			asked[addr] = true
		}
		s := at[tt.node]
		s.cluster = client.Fields(strings.ReplaceAll(tt.fields, " ", "\r\n"))
		for name, value := range s.cluster {
			s.info[name] = value
		}
		if tt.table != "" {
			s.table, _ = client.ParseTable(strings.NewReplacer("myself,", "", "5:7000@17000 ", "5:7000@17000 myself,").Replace(tt.table))
		}
		p := &Picture{}
		p.build(at, asked)
		p.judge("")
		got := p.Verdict + strings.Join(p.Notes, " ")
		if p.Level != tt.level || !strings.Contains(got, tt.want) || tt.want == "" && len(p.Notes) > 0 {
			t.Errorf("%s: %s, %q; want %s, %q", tt.name, p.Level, got, tt.level, tt.want)
		}
	}
}
