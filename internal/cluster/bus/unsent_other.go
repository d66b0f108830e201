//go:build !linux && !darwin

package bus

import "net"

// limitUnsent does nothing on this system.
func limitUnsent(net.Conn) {}
