package client

import (
	"errors"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
)

// Refused reports whether err is an error reply. The connection can then still be used.
func Refused(err error) bool { return errors.As(err, new(resp.ReplyError)) }

// Code returns the first word of the error reply that err wraps, such as "LOADING" or "NOAUTH".
// For nil and for other errors it returns "".
func Code(err error) string {
	reply, _ := errors.AsType[resp.ReplyError](err)
	return reply.Code()
}

// HasCode reports whether err is an error reply with one of the codes.
func HasCode(err error, codes ...string) bool { return slices.Contains(codes, Code(err)) }

// TimedOut reports whether err says that a server did not answer in time.
func TimedOut(err error) bool {
	e, ok := errors.AsType[net.Error](err)
	return ok && e.Timeout() || errors.Is(err, os.ErrDeadlineExceeded)
}

// Redirect is a MOVED or ASK reply.
type Redirect struct {
	Ask  bool // it applies to one command, which must follow ASKING
	Slot int
	Addr string // can be dialed
}

// ParseRedirect returns the redirect in an error reply from the node at the address from.
func ParseRedirect(err error, from string) (to Redirect, ok bool) {
	reply, _ := errors.AsType[resp.ReplyError](err)
	word := strings.Fields(string(reply))
	if len(word) != 3 || word[0] != "MOVED" && word[0] != "ASK" {
		return to, false
	}
	slot, err := strconv.Atoi(word[1])
	colon := strings.LastIndexByte(word[2], ':') // an IPv6 address comes without brackets
	if err != nil || slot < 0 || slot >= hashslot.Count || colon < 0 {
		return to, false
	}
	return Redirect{word[0] == "ASK", slot, PeerAddr(from, word[2][:colon], word[2][colon+1:])}, true
}

// PeerAddr returns the address of a node that the node at from has named. If the host is not given,
// both nodes are on the same host.
func PeerAddr(from, host, port string) string {
	if host == "" || host == "?" {
		var err error
		if host, _, err = net.SplitHostPort(from); err != nil {
			host = "127.0.0.1" // from is a Unix socket
		}
	}
	return net.JoinHostPort(strings.Trim(host, "[]"), port)
}
