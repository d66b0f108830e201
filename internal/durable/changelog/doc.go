// Package changelog keeps the ordered stream of all changes to a node's data, as the commands
// that replicas and the append-only file receive.
//
// A command appends to the Log while it holds its slot lock, so the order of the stream agrees
// with the order of writes in every slot. The stream belongs to a replication history, which has
// an ID and an offset (History, Position). Its recent bytes stay in the Backlog, which replicas
// and slot migrations read through a Reader or a Tail. The append-only file receives each change
// as it is appended (Tap, File). A snapshot begins with Log.Cut, which ties the data to an offset.
//
// The package does no I/O and starts no goroutines. Its users are packages snapshot, aof and repl.
//
// Read log.go, backlog.go, history.go, position.go, cut.go, file.go, then restore.go,
// generation.go and tail.go.
//
// # Locks
//
// Take them in this order:
//
//	Log.apply    held by a replica while it applies and appends a part of its primary's
//	             stream, and by Cut, so that data and offset agree
//	slot locks   of package store; all of them together are the global lock
//	Log.mu       guards the Log's fields
package changelog
