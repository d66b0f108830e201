// Package netio handles the client connections of a server: it listens on TCP, TLS and unix
// sockets, reads what clients send, and sends the replies. Each connection has a Handler
// that knows what the bytes mean; in the server it is an engine.Session.
//
// Where Linux has io_uring, connections without TLS share system calls: the reads and
// writes of goroutines that are runnable at the same time are carried out together, see
// gather.go. Nothing else changes.
//
// Read server.go (Server: settings, the set of connections, the sweep that
// enforces time limits), listen.go (addresses), conn.go (a connection's life), input.go (its
// buffer), output.go (replies, pushes and output limits), value.go (big values, which are
// not copied), gather.go, arrival.go (who is served first), ends_linux.go (clients that close
// their side), direct.go (the same system calls for a connection that this server has made).
//
// # Goroutines
//
// Each connection has one goroutine, which reads, runs the Handler and writes its replies.
// Bytes from elsewhere (a published message, the reply to a client that was blocked) are
// queued with Conn.Push and sent by a second goroutine, which exists while there is
// something to send. It also sends the rest of a reply that the socket did not take at
// once. wr is held while writing to the socket, even while that waits for the client, so
// the connection's own goroutine only tries to take it. mu guards the queue and is held for
// memory operations only. wr is taken before mu.
//
// # A slow reader
//
// A client library may send a whole pipeline before it reads the first reply, so the server
// never waits for a client to read. Replies and pushes that a socket does not take at once
// are queued up to the output limit of the connection's class; beyond that the connection
// is closed. Only data that the peer must get in full, such as a snapshot, is written by a
// goroutine that waits (Conn.Write).
package netio
