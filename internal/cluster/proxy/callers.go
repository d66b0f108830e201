package proxy

import (
	"encoding/binary"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/proxy/lease"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/tracking"
)

// The owner learns whose commands it runs from CLUSTER FORWARD CALLERS, which precedes each write on a link.
// It keeps no state for a client, so any link can carry any client's command. Its first argument is a list of:
//
//	| commands u32 | treatment u8 | length u32 | client ID u64 | address | ' ' | name |
//
// Numbers are little endian. The length counts the rest, the signature, and is 0 for the proxy's own commands.

const callerHead = 9

// treatment is what a call asks of the owner.
type treatment uint8

const (
	retried      treatment = 1 << iota // it is sent again if it is declined
	tracked                            // the client has a stand-in (caching.go)
	remembered                         // and may cache the reply
	needsScripts                       // a transaction is declined if the owner lacks one of its scripts
	brief                              // it is declined after a time limit (fence.go); only 0.6.0 sends this without fullLimit
	fullLimit                          // that limit is the one in CALLERS
	withdrawable                       // it blocks to take something, and is declined if the lease lapses
	droppable                          // a write is declined once its client has given up (giveup.go)

	fenced = brief | fullLimit
)

// signature names a client. It is immutable.
type signature []byte

func (s signature) id() int64 {
	if len(s) < 8 {
		return 0
	}
	return int64(binary.LittleEndian.Uint64(s))
}

func (s signature) origin() (id int64, addr, name string) {
	addr, name, _ = strings.Cut(string(s[min(8, len(s)):]), " ")
	return s.id(), addr, name
}

// sign makes a call the client's, unless it is already. marked says that CLIENT CACHING applies to it.
func (c *Client) sign(one *call, marked bool) *call {
	if one.from != nil {
		return one
	}
	if !c.quiet && c.blocked.Load() == nil {
		one.treatment |= droppable
	}
	if one.from = c.signed(); c.caching != nil {
		if one.treatment |= tracked; c.Cache().Remembers(marked) {
			one.treatment |= remembered
		}
	}
	return one
}

func (c *Client) signed() signature {
	if c.signature == nil {
		addr, name := c.Session.Origin()
		c.signature = append(binary.LittleEndian.AppendUint64(nil, uint64(c.ClientID())), addr+" "+name...)
	}
	return c.signature
}

// appendCallers adds the entries for a group.
func appendCallers(dst []byte, g *group) []byte {
	n := 0
	for i, c := range g.calls {
		n += len(c.before) + 1
		if rest := g.calls[i+1:]; len(rest) == 0 || rest[0].treatment != c.treatment || len(rest[0].from) != len(c.from) {
			dst = append(binary.LittleEndian.AppendUint32(dst, uint32(n)), byte(c.treatment))
			dst, n = append(binary.LittleEndian.AppendUint32(dst, uint32(len(c.from))), c.from...), 0
		}
	}
	return dst
}

// appendHead adds CLUSTER FORWARD CALLERS for the unsent groups. The caller holds mu.
func (l *link) appendHead(dst []byte) []byte {
	const name = "$7\r\nCLUSTER\r\n$7\r\nFORWARD\r\n$7\r\nCALLERS\r\n"
	far := l.peer.Load()
	if !far.current {
		return dst
	}
	if far.clock == nil {
		return resp.AppendBulk(append(dst, "*4\r\n"+name...), l.callers)
	}
	oldest, limit := l.unsent[0].since, l.writeLimit()
	for _, g := range l.unsent {
		oldest = min(oldest, g.since)
		g.limit = limit
	}
	dst = resp.AppendBulk(append(dst, "*6\r\n"+name...), l.callers)
	dst = resp.AppendBulkInt(dst, int64(far.clock.At(l.p.born.Add(oldest))))
	return resp.AppendBulkInt(dst, int64(limit))
}

// callers is the owner's place in that list.
type callers struct {
	list, unread []byte
	commands     int // that the present entry has left
	treatment    treatment
	from         signature
	sent         lease.Reading
	limit        time.Duration
}

// takeCallers reports whether a command is CLUSTER FORWARD CALLERS, and runs it.
func (o *owner) takeCallers(spec *command.Spec, argv [][]byte) bool {
	if spec != o.forward || len(argv) < 4 || string(argv[2]) != "CALLERS" {
		return false
	}
	list := append(o.list[:0], argv[3]...)
	o.callers = callers{list: list, unread: list}
	if len(argv) >= 6 && o.fence != nil {
		sent, _ := command.ParseInt(argv[4])
		limit, _ := command.ParseInt(argv[5])
		o.sent, o.limit = lease.Reading(sent), time.Duration(limit)
		if o.fence.lease != nil {
			o.fence.lease.Heard(o.sent)
		}
	}
	return true
}

// nextCaller turns to the next entry. An older node sends none.
func (o *owner) nextCaller(b engine.Batch) {
	if len(o.unread) < callerHead {
		return
	}
	head, rest := o.unread, o.unread[callerHead:]
	n := min(int(binary.LittleEndian.Uint32(head[5:])), len(rest))
	o.commands, o.treatment, o.from, o.unread = int(binary.LittleEndian.Uint32(head)), treatment(head[4]), rest[:n], rest[n:]
	if takes := o.treatment&withdrawable != 0; o.fence != nil && takes != o.fence.takes.Load() {
		o.fence.takes.Store(takes)
	}
	var cache *tracking.Client
	if o.treatment&tracked != 0 {
		cache = o.p.standIns.find(o.from.id())
	}
	b.ActFor(cache, o.treatment&remembered != 0, o.treatment&retried != 0)
}

// Origin implements engine.Dispatcher.
func (o *owner) Origin() (id int64, addr, name string) { return o.from.origin() }

// Origin implements engine.Dispatcher, for the primary's end of a relay.
func (c *Client) Origin() (id int64, addr, name string) {
	id, addr, _ = c.relayedFor.origin()
	return id, addr, c.Name()
}
