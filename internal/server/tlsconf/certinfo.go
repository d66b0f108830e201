package tlsconf

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/command/observe"
)

// Certificates describes the certificates in use, for INFO.
func (p *Provider) Certificates() observe.Certificates {
	if c := p.certs.Load(); c != nil && p.enabled() {
		return *c
	}
	return observe.Certificates{}
}

// certificates returns the certificates in use, for INFO: the server's, the one for its own
// connections if that is a different one, and the authority's that expires first.
func certificates(c *config.Config, t *tlsConfigs) (all observe.Certificates) {
	all.Server = certificate(t.clients.Certificates[0].Leaf)
	if c.TLSClientCertFile.Get() != "" {
		all.Client = certificate(t.dial.Certificates[0].Leaf)
	}
	files := []string{c.Path(c.TLSCACertFile.Get())}
	if c.TLSCACertFile.Get() == "" {
		files = nil
	}
	if dir := c.TLSCACertDir.Get(); dir != "" {
		entries, _ := os.ReadDir(c.Path(dir))
		for _, e := range entries {
			files = append(files, filepath.Join(c.Path(dir), e.Name()))
		}
	}
	for _, name := range files {
		text, _ := os.ReadFile(name) // caPool has reported files that cannot be read
		for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
			ca, err := x509.ParseCertificate(block.Bytes)
			if err == nil && (all.CA.Serial == "" || ca.NotAfter.Before(all.CA.Ends)) {
				all.CA = certificate(ca)
			}
		}
	}
	return all
}

func certificate(c *x509.Certificate) observe.Certificate {
	return observe.Certificate{Serial: fmt.Sprintf("%X", c.SerialNumber.Bytes()), Ends: c.NotAfter}
}
