// Package ds holds those encodings of values in mem's off-heap memory that several types use, or
// that package rdb needs. An encoding that only one type uses is in a subpackage of that type, such as
// types/list/quicklist.
//
// This package knows nothing of keys, commands or
// clients. store keeps the records that the encodings lie in, and the callers choose when
// to convert from one to another: the limits are settings, which they check with the size
// predictions here.
//
// Small encodings are one byte string, read as a slice (LP, Intset) and written
// through a Buf, which the record implements; they are byte for byte what RDB
// files hold. Big ones are a header of fixed size in the record, and memory of
// their own in the heap: Table, ZSet, Stream. A handle is opened on the
// header for each use and dropped before the record changes.
//
// Read buf.go, listpack.go, lpwrite.go, lpindex.go, intset.go, dict.go, table.go, ttltable.go,
// zset.go, ztree.go, idtree.go, stream.go, streamgroup.go.
//
// Nothing here locks: the caller holds the lock of the slot. Handles and the views they
// return are valid until the next change or until that lock is released. No operation
// leaves garbage on the Go heap.
package ds
