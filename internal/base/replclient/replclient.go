// Package replclient speaks the replica's side of the replication protocol, for package follow and for the
// tools. What to do with a snapshot or a stream is left to them.
//
// Read replclient.go (the handshake), snapshot.go (its framing) and follow.go (a stream without a snapshot).
package replclient

import (
	"cmp"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/resp"
)

// The words of REPLCONF capa that only Skein knows.
const (
	Unsharded  = "skein-unsharded" // the replica knows unsharded databases
	ReadsRDB17 = "skein-rdb-17"    // it can hold the data of that version of the RDB format, and knows their commands
	Observer   = "skein-observer"  // it is a tool, and can never serve the data
	Overflow   = "skein-overflow"  // it can keep the stream on its disk during a full sync
	HasCopy    = "skein-has-copy"  // it is at the offset 0 and has data; a new server's PSYNC looks the same
)

// The words of REPLCONF capa by which a replica offers a second connection for the snapshot.
const (
	OffersRDBChannel  = "rdb-channel-repl" // in Redis's way
	OffersDualChannel = "dual-channel"     // in Valkey's way
)

// EndOff begins the line by which that connection hears where its snapshot is cut, in Valkey's way.
const EndOff = "$ENDOFF:"

// Capabilities returns the command that announces what this package can read, and more.
func Capabilities(more ...string) []string {
	args := []string{"REPLCONF", "capa", "eof", "capa", "psync2"}
	for _, word := range more {
		args = append(args, "capa", word)
	}
	return args
}

// Conn is a connection to a primary, with buffered reads. This package reads no further than it must.
type Conn interface {
	io.ReadWriter
	Peek(n int) ([]byte, error)
	Buffered() int
}

// Line reads a line, and returns an error reply as an error too. It skips the empty lines that a
// primary sends while it prepares a snapshot.
func Line(c Conn) (string, error) {
	for n := 1; ; n++ {
		line, err := c.Peek(n)
		if err != nil {
			return "", err
		} else if line[n-1] != '\n' {
			continue
		}
		text := strings.TrimRight(string(line), "\r\n")
		c.Read(make([]byte, n)) // they are buffered
		if n = 0; strings.HasPrefix(text, "-") {
			return text, resp.ReplyError(text[1:])
		} else if text != "" {
			return text, nil
		}
	}
}

// Ask sends a command and returns the first Line of its reply.
func Ask(c Conn, args ...string) (string, error) {
	if _, err := c.Write(resp.AppendCommandStrings(nil, args...)); err != nil {
		return "", err
	}
	return Line(c)
}

// Position is a place in a replication stream.
type Position struct {
	ID     string
	Offset int64 // the number of bytes before it
}

// ParsePosition returns the zero Position if its arguments are malformed.
func ParsePosition(id, offset string) Position {
	if n, err := strconv.ParseInt(offset, 10, 64); len(id) == 40 && err == nil && n >= 0 {
		return Position{strings.ToLower(id), n}
	}
	return Position{}
}

// The kinds of Sync. With the last two, the snapshot comes over a second connection.
const (
	Continue    = "+CONTINUE"
	Full        = "+FULLRESYNC"
	RDBChannel  = "+RDBCHANNELSYNC"  // Redis
	DualChannel = "+DUALCHANNELSYNC" // Valkey
)

// Sync is a primary's reply to PSYNC.
type Sync struct {
	Kind     string
	Position        // where the stream goes on, if the primary has said so
	Client   string // the ID of this connection, which a second one has to name
}

// PSync asks for the stream after a position, or for a full sync if that has no ID.
func PSync(c Conn, from Position, options ...string) (Sync, error) {
	args := []string{"PSYNC", "?", "-1"}
	if from.ID != "" {
		args[1], args[2] = from.ID, strconv.FormatInt(from.Offset+1, 10)
	}
	text, err := Ask(c, append(args, options...)...)
	switch w := append(strings.Fields(text), "", "", ""); {
	case err != nil:
		return Sync{}, err
	case w[0] == Continue && from.ID != "":
		from.ID = cmp.Or(ParsePosition(w[1], "0").ID, from.ID)
		return Sync{Kind: Continue, Position: from}, nil
	case w[0] == Full && ParsePosition(w[1], w[2]).ID != "":
		return Sync{Kind: Full, Position: ParsePosition(w[1], w[2])}, nil
	case w[0] == RDBChannel, w[0] == DualChannel:
		return Sync{Kind: w[0], Client: w[1]}, nil
	}
	return Sync{}, fmt.Errorf("%w: PSYNC answered %.100q", resp.ErrReply, text)
}

// AppendAck appends REPLCONF ACK.
func AppendAck(dst []byte, offset int64) []byte {
	return resp.AppendBulkInt(append(dst, "*3\r\n$8\r\nREPLCONF\r\n$3\r\nACK\r\n"...), offset)
}
