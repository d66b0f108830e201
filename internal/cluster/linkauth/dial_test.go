package linkauth

import (
	"errors"
	"io"
	"net"
	"testing"
)

// The peer lacks the secret, and answers with the dialer's own proof.
func TestDialerChecksThePeersProof(t *testing.T) {
	conn, peer := net.Pipe()
	defer conn.Close()
	go func() {
		io.ReadFull(peer, make([]byte, len(magic)+helloSize))
		peer.Write(make([]byte, size))
		io.CopyN(peer, peer, size)
	}()
	if _, err := Dial(conn, "secret", testEnds); !errors.Is(err, ErrWrongSecret) {
		t.Errorf("Dial: %v, want %v", err, ErrWrongSecret)
	}
}
