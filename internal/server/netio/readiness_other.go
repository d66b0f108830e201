//go:build !linux

package netio

// readiness is there on Linux only.
type readiness struct{}

func newReadiness() *readiness           { return nil }
func (*readiness) add(*Conn)             {}
func (*readiness) forget(*Conn)          {}
func (*readiness) each(func(*Conn) bool) {}
func (*readiness) close()                {}
