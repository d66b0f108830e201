// Package clientinfo describes a connection as CLIENT LIST, CLIENT INFO and ACL LOG show it.
package clientinfo

import (
	"strconv"
	"time"
)

// Info is the state of one connection at one moment.
type Info struct {
	Valkey bool // print the fields in Valkey's order

	ID              int64
	Type            string // normal, master, replica, pubsub or export
	Addr, LocalAddr string
	UnixSocket      bool
	FD              int
	Age, Idle       time.Duration

	Name, Library, LibraryVersion, User string

	Flags, Capabilities string // letters
	DB, Protocol        int
	Command             string // the last one, or "NULL"
	Commands            int64

	Channels, Patterns, ShardChannels int
	Queued, Watched                   int   // commands in the transaction, -1 outside of one; keys
	Redirect                          int64 // of invalidations, -1 without tracking

	// Bytes.
	Query, QueryFree, Arguments, QueuedBytes int64
	ReplyBuffer                              int64 // its capacity
	Unsent                                   int64 // replies that the socket has not taken yet
	Total                                    int64

	HasTraffic    bool
	NetIn, NetOut int64
}

// Append appends the line of CLIENT LIST, without the line end.
//
// Redis keeps unsent replies in a fixed buffer (obl, with its peak rbp) and a list of blocks (oll,
// omem). Skein has one queue, whose size is omem. So obl and rbp are always 0, and oll is the number of
// queues that are not empty.
func (i *Info) Append(dst []byte) []byte {
	text := func(name, v string) {
		dst = append(append(append(append(dst, ' '), name...), '='), v...)
	}
	num := func(name string, n int64) {
		text(name, "")
		dst = strconv.AppendInt(dst, n, 10)
	}
	events := "r"
	if i.Unsent > 0 {
		events = "rw"
	}

	dst = strconv.AppendInt(append(dst, "id="...), i.ID, 10)
	text("addr", i.Addr)
	text("laddr", i.LocalAddr)
	num("fd", int64(i.FD))
	text("name", i.Name)
	num("age", int64(i.Age/time.Second))
	num("idle", int64(i.Idle/time.Second))
	text("flags", i.Flags)
	if i.Valkey {
		text("capa", i.Capabilities)
	}
	num("db", int64(i.DB))
	num("sub", int64(i.Channels))
	num("psub", int64(i.Patterns))
	num("ssub", int64(i.ShardChannels))
	num("multi", int64(i.Queued))
	if i.Valkey {
		num("watch", int64(i.Watched))
	}
	num("qbuf", i.Query)
	num("qbuf-free", i.QueryFree)
	num("argv-mem", i.Arguments)
	num("multi-mem", i.QueuedBytes)
	num("rbs", i.ReplyBuffer)
	num("rbp", 0)
	num("obl", 0)
	num("oll", min(i.Unsent, 1))
	num("omem", i.Unsent)
	num("tot-mem", i.Total)
	text("events", events)
	text("cmd", i.Command)
	text("user", i.User)
	num("redir", i.Redirect)
	num("resp", int64(i.Protocol))
	text("lib-name", i.Library)
	text("lib-ver", i.LibraryVersion)
	if !i.Valkey {
		num("watch", int64(i.Watched))
		text("capa", i.Capabilities)
	}
	if i.HasTraffic {
		num("tot-net-in", i.NetIn)
		num("tot-net-out", i.NetOut)
	}
	num("tot-cmds", i.Commands)
	return dst
}
