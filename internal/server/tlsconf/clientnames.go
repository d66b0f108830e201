package tlsconf

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"

	"github.com/skeindb/skein/internal/base/config"
)

// UserNames returns the user names that a client's verified certificate offers, in order.
// tls-auth-clients-user says where they are: in the common name, or in the URIs.
func (p *Provider) UserNames(st *tls.ConnectionState) []string {
	switch field := p.cfg.TLSAuthClientsUser.Get(); {
	case field == config.ClientUserOff || len(st.VerifiedChains) == 0:
		return nil
	case field == config.ClientUserURI:
		return addresses(st.PeerCertificates[0])
	}
	return commonNames(st.PeerCertificates[0])
}

// commonNames returns the first common name of the subject, if there is one.
func commonNames(c *x509.Certificate) []string {
	for _, n := range c.Subject.Names {
		if text, ok := n.Value.(string); ok && n.Type.Equal(asn1.ObjectIdentifier{2, 5, 4, 3}) && text != "" { // id-at-commonName, RFC 5280
			return []string{text}
		}
	}
	return nil
}

// addresses returns the URIs among the alternative names exactly as they are written.
// Package x509 parses them, and then two different texts may look the same.
func addresses(c *x509.Certificate) (uris []string) {
	for _, e := range c.Extensions {
		if !e.Id.Equal(asn1.ObjectIdentifier{2, 5, 29, 17}) { // id-ce-subjectAltName, RFC 5280
			continue
		}
		var names []asn1.RawValue
		if _, err := asn1.Unmarshal(e.Value, &names); err != nil {
			return nil
		}
		for _, n := range names {
			const uri = 6 // uniformResourceIdentifier of GeneralName
			if n.Class == asn1.ClassContextSpecific && n.Tag == uri && len(n.Bytes) > 0 && bytes.IndexByte(n.Bytes, 0) < 0 {
				uris = append(uris, string(n.Bytes))
			}
		}
	}
	return uris
}
