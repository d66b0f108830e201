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
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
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

func TestWaitForATurnDoesNotCountAgainstTheLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout = 4 * time.Second
		none := func() int { return 0 }
		b := &Budget{o: Options{Limit: func() int { return 1024 }, Nodes: none, Clients: none}}
		conn, _ := net.Pipe()
		h := b.EnterWithin(conn, timeout).Handshake()
		h.Conn, h.ctx, h.turns = conn, t.Context(), &b.turns

		time.AfterFunc(time.Minute, b.turns.release)
		h.awaitTurn(remoteLane)
		h.endTurn()

		for _, want := range []int64{0, 1} {
			time.Sleep(timeout * 3 / 4)
			if _, closed := b.Stats(); closed != want {
				t.Errorf("%d connections are closed, want %d", closed, want)
			}
		}
	})
}

func TestHandshakesKeepTheirShareOfABusyServer(t *testing.T) {
	var others int
	queue := &turns{free: 1, maxExtra: 8}
	queue.runnable = func() int { return others + queue.active }
	for range 100 {
		queue.request(remoteLane)
	}

	for _, step := range []struct{ others, want int }{{0, 1}, {5, 6}, {1000, 9}, {0, 1}} {
		others = step.others
		for range 10 {
			queue.release()
		}
		if queue.active != step.want {
			t.Errorf("beside %d goroutines, %d handshakes compute, want %d", others, queue.active, step.want)
		}
	}
}

// Method: on one processor, a goroutine that keeps yielding waits where Go puts those that the network has woken.
func TestHandshakesDoNotPassWaitingGoroutines(t *testing.T) {
	const handshakes = 200
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))

	queue := new(turns) // all wait until the release below
	var begun atomic.Int32
	var all sync.WaitGroup
	for range handshakes {
		all.Go(func() {
			h := &Handshake{turns: queue, ctx: t.Context()}
			if err := h.awaitTurn(remoteLane); err != nil {
				t.Error(err)
			}
			begun.Add(1)
			queue.release()
		})
	}
	for waiting := 0; waiting < handshakes; runtime.Gosched() {
		queue.mu.Lock()
		waiting = len(queue.waiting[remoteLane])
		queue.mu.Unlock()
	}

	var most int32
	queue.release()
	for seen := int32(0); seen < handshakes; {
		runtime.Gosched()
		now := begun.Load()
		most, seen = max(most, now-seen), now
	}
	all.Wait()
	if most > 5 {
		t.Errorf("%d handshakes in a row have passed a goroutine that waited for the processor", most)
	}
}
