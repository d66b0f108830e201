package client

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// writeCertificate writes a self-signed certificate and its key to one file.
func writeCertificate(t *testing.T, path string, serial int64) {
	t.Helper()
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(serial), NotAfter: time.Now().Add(time.Hour)}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		t.Fatal(err)
	}
	key, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	text := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
}

// A tool that runs for months, such as "skein cluster fit --only-join", outlives its certificate.
func TestDialerUsesRenewedCertificate(t *testing.T) {
	path := filepath.Join(t.TempDir(), "tls.pem")
	writeCertificate(t, path, 1)
	pair, err := tls.LoadX509KeyPair(path, path)
	if err != nil {
		t.Fatal(err)
	}
	server, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequireAnyClientCert})
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	dial, err := TLS{Enabled: true, Insecure: true, Cert: path, Key: path}.Dialer()
	if err != nil {
		t.Fatal(err)
	}
	expect := func(want int64) {
		t.Helper()
		serial := make(chan int64, 1)
		go func() {
			defer close(serial)
			conn, err := server.Accept()
			if err != nil {
				return
			}
			defer conn.Close()
			if c := conn.(*tls.Conn); c.Handshake() == nil {
				serial <- c.ConnectionState().PeerCertificates[0].SerialNumber.Int64()
			}
		}()
		conn, err := dial(t.Context(), server.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if got := <-serial; got != want {
			t.Errorf("the client showed certificate %d, want %d", got, want)
		}
	}
	expect(1)
	writeCertificate(t, path, 2)
	expect(2)
	if err := os.WriteFile(path, []byte("half written"), 0o600); err != nil {
		t.Fatal(err)
	}
	expect(2)
}

func TestMismatchOfTLSIsNamed(t *testing.T) {
	for _, tt := range []struct {
		secure bool
		reply  string
	}{{true, "-ERR unknown command\r\n"}, {true, ""}, {false, ""}, {false, "\x15\x03\x03\x00\x02\x02\x0a"}} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		go func() {
			if c, err := l.Accept(); err == nil {
				c.Read(make([]byte, 4096))
				io.WriteString(c, tt.reply)
				c.Close()
			}
		}()
		dial, _ := TLS{Enabled: tt.secure}.Dialer()
		if _, err := (Login{Dial: dial}).Nodes(t.Context(), l.Addr().String()); !errors.As(err, new(TLSError)) {
			t.Errorf("%+v: %v", tt, err)
		}
	}
}
