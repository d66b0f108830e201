package linkauth

import (
	"errors"
	"net"
	"testing"
)

// The empty entry admits peers without a handshake. It is no secret that a peer could prove.
func TestEmptySecretProvesNothing(t *testing.T) {
	conn, peer := net.Pipe()
	defer conn.Close()
	go Dial(peer, "", testEnds)
	if _, _, _, err := Accept(conn, []string{"secret", ""}); !errors.Is(err, ErrWrongSecret) {
		t.Errorf("Accept: %v, want %v", err, ErrWrongSecret)
	}
}
