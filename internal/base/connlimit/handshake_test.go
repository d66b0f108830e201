package connlimit

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// connect begins a handshake whose server calls signing before its expensive part. It returns the server's result.
func connect(t *testing.T, b *Budget, client *tls.Config, signing func()) <-chan error {
	public, private, _ := ed25519.GenerateKey(nil)
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, public, private)
	if err != nil {
		t.Fatal(err)
	}
	conf := &tls.Config{GetConfigForClient: OnHello, SessionTicketsDisabled: true}
	conf.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		signing()
		return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}, nil
	}

	near, far := net.Pipe()
	client.InsecureSkipVerify = true
	go tls.Client(far, client).Handshake()
	result := make(chan error, 1)
	go func() {
		defer near.Close()
		_, err := new(Handshake).Run(t.Context(), b, near, conf)
		result <- err
	}()
	synctest.Wait()
	return result
}

func TestHandshakesTakeTurnsAndNodesPassTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &Budget{turns: turns{free: 1}}
		var order []string
		var results []<-chan error
		for _, protocol := range []string{"a", "b", "c", "d", "e", PriorityProtocol} {
			results = append(results, connect(t, b, &tls.Config{NextProtos: []string{protocol}}, func() {
				order = append(order, protocol)
				time.Sleep(handshakeTime / 2)
			}))
		}

		for i, result := range results {
			if err := <-result; err != nil {
				t.Errorf("handshake %d: %v", i, err)
			}
		}
		if slices.Index(order, PriorityProtocol) > 2 || b.turns.free != 1 {
			t.Errorf("order %v, and %d free turns afterwards", order, b.turns.free)
		}
	})
}

func TestSilentClientHoldsNoTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &Budget{turns: turns{free: 1}}
		silent := connect(t, b, &tls.Config{VerifyConnection: func(tls.ConnectionState) error {
			<-t.Context().Done()
			return nil
		}}, func() {})

		if len(connect(t, b, &tls.Config{}, func() {})) == 0 {
			t.Error("a handshake waits for a silent client")
		}
		if err := <-silent; !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("the silent client's handshake ends with %v", err)
		}
	})
}

func TestNothingIsComputedForAClientThatHasLeft(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	far, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	near, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer near.Close()

	for _, want := range []error{nil, io.EOF} {
		h := &Handshake{Conn: near, ctx: t.Context(), turns: &turns{free: 1}}
		if _, err := OnHello(&tls.ClientHelloInfo{Conn: h}); err != want {
			t.Errorf("OnHello = %v, want %v", err, want)
		}
		far.Close()
		io.ReadAll(near)
	}
}
