package tlsconf

import (
	"crypto/tls"
	"net"
	"testing"
)

// The server has no certificate, so each handshake fails: because of ALPN only if it asks for priority.
func TestRefusalOfPriorityIsRecognized(t *testing.T) {
	var p Provider
	p.current.Store(&tlsConfigs{dial: &tls.Config{InsecureSkipVerify: true}})
	for _, priority := range []bool{true, false} {
		near, far := net.Pipe()
		go tls.Server(far, &tls.Config{NextProtos: []string{"h2"}}).Handshake()
		if _, err := p.Handshake(t.Context(), near, priority); RefusesPriority(err) != priority {
			t.Errorf("with priority %v: %v", priority, err)
		}
	}
}
