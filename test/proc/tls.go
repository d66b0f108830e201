package proc

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"strconv"
	"testing"
)

// TLS is a self-signed certificate for 127.0.0.1. A Program that has one opens only TLS ports.
type TLS struct {
	CertFile string
	Client   *tls.Config
	keyFile  string
}

// NewTLS makes a certificate with openssl; the test is skipped without that.
func NewTLS(t testing.TB) *TLS {
	dir := t.TempDir()
	c := &TLS{CertFile: filepath.Join(dir, "node.crt"), keyFile: filepath.Join(dir, "node.key"), Client: &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "127.0.0.1"}}
	out, err := Run(t, Patience, "", Tool(t, "openssl"), "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
		"-subj", "/CN=node", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", c.keyFile, "-out", c.CertFile)
	if text, _ := os.ReadFile(c.CertFile); err != nil || !c.Client.RootCAs.AppendCertsFromPEM(text) {
		t.Fatalf("openssl: %v\n%s", err, out)
	}
	return c
}

// directives replace the plain port of a node.
func (c *TLS) directives(port int) []string {
	return []string{"--port", "0", "--tls-port", strconv.Itoa(port), "--tls-cert-file", c.CertFile, "--tls-key-file", c.keyFile,
		"--tls-ca-cert-file", c.CertFile, "--tls-auth-clients", "no", "--tls-cluster", "yes", "--tls-replication", "yes"}
}
