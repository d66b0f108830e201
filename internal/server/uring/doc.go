// Package uring transfers bytes through many sockets with one system call, using Linux's
// io_uring. It knows nothing about connections: package netio gathers what its connections
// want to send and receive, and uses one call for each transfer if New fails.
//
// A Ring is used only as a list of calls. Each transfer has the flag not to wait
// (MSG_DONTWAIT), so the kernel finishes it within Do, like a read or write of a
// non-blocking socket. No transfer is ever in progress between two calls of Do. So buffers
// and descriptors belong to the caller again when Do returns, nothing has to be cancelled,
// and it does not matter which thread calls. To wait for a socket, use epoll.
//
// Read op.go, then ring_linux.go.
package uring
