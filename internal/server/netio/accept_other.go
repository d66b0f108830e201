//go:build !linux

package netio

import "net"

// bare returns l: there are no loops here.
func bare(l net.Listener) net.Listener { return l }
