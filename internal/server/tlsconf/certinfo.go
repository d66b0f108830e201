package tlsconf

import (
	"cmp"
	"crypto/x509"
	"fmt"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/stats"
)

// certSummaries describes the certificates in use.
type certSummaries struct{ Server, Client, CA certSummary }

// certSummary is what INFO shows of a certificate. The zero value means that there is none.
type certSummary struct {
	Serial string // hexadecimal
	Ends   time.Time
}

// Collect implements stats.Source.
func (p *Provider) Collect(s *stats.Set) {
	var all certSummaries
	if c := p.certs.Load(); c != nil && p.enabled() {
		all = *c
	}
	for _, section := range []stats.Section{stats.Server, stats.TLS} {
		if s.Begin(section) {
			all.Server.collect(s, "server")
			all.Client.collect(s, "client")
			all.CA.collect(s, "ca")
		}
	}
}

func (c certSummary) collect(s *stats.Set, role string) {
	var left time.Duration
	if c.Serial != "" {
		left = c.Ends.Sub(s.Now)
	}
	s.Text("tls_"+role+"_cert_serial", cmp.Or(c.Serial, "none"))
	s.Gauge("tls_"+role+"_cert_expires_in_seconds", stats.Seconds(left/time.Second), "Time until the "+role+" certificate expires.")
}

// certificates returns the certificates in use, for INFO: the server's, the one for its own
// connections if that is a different one, and the authority's that expires first.
func certificates(c *config.Config, t *tlsConfigs) (all certSummaries) {
	all.Server = certificate(t.clients.Certificates[0].Leaf)
	if c.TLSClientCertFile.Get() != "" {
		all.Client = certificate(t.dial.Certificates[0].Leaf)
	}
	if ca := t.authorities.FirstToExpire(); ca != nil {
		all.CA = certificate(ca)
	}
	return all
}

func certificate(c *x509.Certificate) certSummary {
	return certSummary{Serial: fmt.Sprintf("%X", c.SerialNumber.Bytes()), Ends: c.NotAfter}
}
