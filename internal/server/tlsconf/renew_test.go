package tlsconf

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"log/slog"
	"math/big"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/config"
)

// The first call of Renew comes only when the node has loaded its data, which can take minutes.
func TestRenewSeesAChangeDuringTheStart(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	public, private, err := ed25519.GenerateKey(rand.Reader)
	check(err)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	check(err)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	check(err)

	file := filepath.Join(t.TempDir(), "tls.pem")
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert})
	text = append(text, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
	check(os.WriteFile(file, text, 0o600))

	cfg := config.New()
	for name, value := range map[string]string{
		"tls-port": "6379", "tls-auto-reload-interval": "1", "tls-cert-file": file, "tls-key-file": file, "tls-ca-cert-file": file,
	} {
		check(cfg.Assign(name, value))
	}
	p := New(cfg, slog.New(slog.DiscardHandler))
	check(p.Reload())
	first := p.ForClients()

	check(os.WriteFile(file, append(text, '\n'), 0o600))
	p.Renew(time.Now())
	second := p.ForClients()
	if second == first {
		t.Error("the changed file was not loaded")
	}

	p.Renew(time.Now().Add(time.Minute))
	if p.ForClients() != second {
		t.Error("the unchanged file was loaded again")
	}
}
