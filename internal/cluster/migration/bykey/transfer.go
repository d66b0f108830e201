package bykey

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/compat"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/data/rdb"
)

// transfer is one conversation with a target:
//
//	-> INFO server                    if a value has no payload that all servers read
//	-> AUTH [user] password           if asked for
//	-> SELECT db                      unless the connection is on it already
//	-> RESTORE key ttl payload [REPLACE]   for each key
//	<- a line for each
//	-> ASKING, BLESS SET key NO-EVICT ...  for each restored key that has the mark
//	-> WAIT n slice, ROLE             if the target has replicas, until they have
//	                                  what was restored
//	-> ASKING, DEL key ...            if they stall (replicas.go)
//	-> CLUSTER MYID                   if keys of an open slot stay on both servers, and
//	                                  the address is not that of the move's other node
//
// The keys are sent at once, then the replies are read. It holds no locks.
type transfer struct {
	m       *Migrator
	r       *request
	name    []byte   // the command: RESTORE or RESTORE-ASKING
	args    []int    // positions of the keys in body, in order
	keys    [][]byte // their names
	marked  []int    // the indexes in args of those that must not be evicted
	body    []piece
	scratch []byte

	slot   uint16
	other  *model.NodeView // the other node of the slot's move; nil if there is none, or the keys go to another database
	moves  string          // with safe writes: the node to which the slot migrates, else ""
	ticket int64           // see Safe.Ticket; 0: none is sent
	once   bool            // with safe writes, no key is sent twice, since the target would take both

	patience time.Duration // how long to wait for the target's replicas while the slot is frozen; 0: the whole timeout
	stalled  *conn         // set if the keys were withdrawn because patience ran out

	accepted []int  // positions of the keys that were restored
	unsure   bool   // the target may have restored other keys too
	busy     []int  // positions of the keys that it has refused because it has them already
	errText  string // the first error

	reachedOther bool // the target is that other node; only set if keys stay on both

	// ticketRefused says that the target has refused all keys, perhaps because of the ticket: it need not be the node
	// to which the slot migrates, or may have seen a greater ticket of another sender.
	ticketRefused bool
	unfenced      bool  // a command was sent that no later ticket can stop
	lingering     *conn // has failed, and may still deliver such a command
}

// form is a set of special forms of payloads.
type form uint8

const (
	valkeyTTLs    form = 1 << iota // hashes with fields that expire, for Valkey 9
	shortBacklens                  // streams with a borderline element (ds.Backlens)
)

// piece is one or more RESTORE commands. One buffer for all would be copied again and again as it grows.
type piece struct {
	usual   []byte
	form    form
	special []byte // replaces usual for a target that needs that form
}

func (p piece) hasForm() bool { return p.form != 0 }
func (p piece) hasRoom() bool { return !p.hasForm() && len(p.usual) < chunk }

// pieces returns the body for a target that needs these forms.
func (t *transfer) pieces(needs form) (all [][]byte) {
	for _, p := range t.body {
		if needs&p.form != 0 {
			all = append(all, p.special)
		} else {
			all = append(all, p.usual)
		}
	}
	return all
}

// learn finds out which forms the target needs. A target that does not say is treated
// as Redis 8.0.
func (t *transfer) learn(c *conn, auth []byte) error {
	if c.learnt {
		return nil
	}
	if len(auth) > 0 { // it is sent again with the keys, and those replies show whether it fails
		c.SetDeadline(time.Now().Add(t.r.timeout))
		if _, err := c.SendEncoded(auth); err != nil {
			return err
		}
	}
	info, err := t.ask(c, "INFO", "server")
	if err != nil {
		return err
	}
	c.learnt = true
	fields := client.Fields(info.Text())
	if compat.VersionNumber(fields["valkey_version"]) >= compat.VersionNumber("9.0.0") {
		c.needs |= valkeyTTLs
	}
	if compat.NeedsShortBacklens(fields) {
		c.needs |= shortBacklens
	}
	return nil
}

// chunk is how many bytes are written before the deadline is renewed.
const chunk = 64 << 10

// run sends the request and sets accepted and errText. If a connection fails before any
// reply, it is replaced once, unless the time ran out: the target may have closed an unused
// connection long ago.
func (t *transfer) run() {
	for retry := !t.once; ; retry = false {
		c, errText := t.connect()
		if errText != "" {
			t.errText = errText
			return
		}
		answered, errText, err := t.talk(c)
		if err == nil {
			if t.stalled == nil {
				t.m.conns.put(c)
			}
			return
		}
		t.unsure = true
		if retry && !answered && !client.TimedOut(err) {
			c.Close()
			continue
		}
		if t.unfenced && t.moves == "" {
			t.lingering = c
		} else {
			c.Close()
		}
		t.errText = errText
		return
	}
}

// connect takes an unused connection or opens one. A refused connection is reported as a
// write error, as in Redis, which notices it only when it writes.
func (t *transfer) connect() (c *conn, errText string) {
	addr := net.JoinHostPort(t.r.host, t.r.port)
	for c := t.m.conns.take(addr); c != nil; c = t.m.conns.take(addr) {
		if !t.once {
			return c, ""
		}
		if _, err := t.ask(c, "PING"); err == nil {
			return c, ""
		}
		c.Close()
	}
	ctx, cancel := context.WithTimeout(context.Background(), t.r.timeout)
	defer cancel()
	nc, err := t.m.opt.Dial(ctx, t.r.host, t.r.port)
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return nil, errWrite
	case err != nil:
		return nil, errConnect
	}
	ip, _, err := net.SplitHostPort(nc.RemoteAddr().String())
	if err != nil {
		ip = t.r.host
	}
	return &conn{Conn: client.New(nc), addr: addr, ip: ip, db: unknownDB}, ""
}

// talk does the whole exchange over c. If it returns an error, the connection must be
// closed, and errText is the reply. answered reports whether the target had sent any reply
// before that.
func (t *transfer) talk(c *conn) (answered bool, errText string, err error) {
	var head []byte
	prelude := 0
	if r := t.r; r.auth {
		if r.user != nil {
			head = resp.AppendCommand(head, []byte("AUTH"), r.user, r.password)
		} else {
			head = resp.AppendCommand(head, []byte("AUTH"), r.password)
		}
		prelude++
	}
	if slices.ContainsFunc(t.body, piece.hasForm) {
		if err := t.learn(c, head); err != nil {
			return false, errRead, err
		}
	}
	if c.db != t.r.db {
		head = resp.AppendCommandStrings(head, "SELECT", strconv.FormatInt(t.r.db, 10))
		prelude++
	}
	t.unfenced = t.ticket == 0
	for _, b := range append([][]byte{head}, t.pieces(c.needs)...) {
		for len(b) > 0 {
			n := min(len(b), chunk)
			c.SetWriteDeadline(time.Now().Add(t.r.timeout))
			if _, err := c.Write(b[:n]); err != nil {
				return false, errWrite, err
			}
			b = b[n:]
		}
	}
	if t.moves != "" { // an answer that comes late is still better than none
		defer t.await(c)()
	}
	refused := false // AUTH or SELECT was refused
	plainErrors := 0 // keys that were refused with the code ERR
	for i := range prelude + len(t.args) {
		line, err := t.readLine(c)
		if err != nil {
			return i > 0, errRead, err
		}
		bad := line[0] == '-'
		if bad && t.errText == "" {
			t.errText = errTarget + string(line[1:])
		}
		switch {
		case i < prelude:
			refused = refused || bad
		case !bad && !refused:
			t.accepted = append(t.accepted, t.args[i-prelude])
		case !bad:
			t.unsure = true
		case bytes.HasPrefix(line, []byte("-BUSYKEY ")):
			t.busy = append(t.busy, t.args[i-prelude])
		case bytes.HasPrefix(line, []byte("-ERR ")):
			plainErrors++
		}
	}
	t.ticketRefused = t.ticket != 0 && !t.once && !refused && plainErrors == len(t.args)
	if c.db = t.r.db; t.errText != "" {
		c.db = unknownDB
	}
	if err := t.mark(c); err != nil {
		t.accepted = nil
		return true, errRead, err
	}
	if m := t.m; m.opt.Replicas != nil && m.opt.Cluster && !t.r.copy && len(t.accepted) > 0 {
		if err := t.confirm(c); err != nil {
			t.accepted = nil
			return true, errRead, err
		}
	}
	if t.other != nil && (t.r.copy || len(t.busy) > 0) {
		if t.reachedOther, err = t.leadsToOther(c); err != nil {
			return true, errRead, err
		}
	}
	return true, "", nil
}

// mark protects the accepted keys from eviction that are protected here, since a payload lacks that. If the target refuses,
// the key stays here too. A standalone target may lack BLESS: it then gets the key as it would from Redis.
func (t *transfer) mark(c *conn) error {
	var request []byte
	var sent []int
	for _, i := range t.marked {
		if _, accepted := slices.BinarySearch(t.accepted, t.args[i]); accepted {
			request = resp.AppendCommand(resp.AppendCommandStrings(request, "ASKING"), rdb.NoEvictCommand(t.keys[i])...)
			sent = append(sent, t.args[i])
		}
	}
	if len(sent) == 0 {
		return nil
	}

	c.SetDeadline(time.Now().Add(t.r.timeout))
	if _, err := c.Write(request); err != nil {
		return err
	}
	for _, arg := range sent {
		c.SetDeadline(time.Now().Add(t.r.timeout))
		_, errAsking := c.Next() // a standalone server refuses it
		reply, err := c.Next()
		if err := cmp.Or(errAsking, err); err != nil {
			return err
		}
		refusal := reply.Err()
		lacksBless := client.Is(refusal, client.UnknownCommand) && !t.m.opt.Cluster
		if refusal != nil && !lacksBless {
			t.accepted = slices.DeleteFunc(t.accepted, func(other int) bool { return other == arg })
			t.unsure, t.errText = true, cmp.Or(t.errText, errTarget+refusal.Error())
		}
	}
	return nil
}

// leadsToOther reports whether c leads to the other node of the move. A server that does not say is taken for that node.
func (t *transfer) leadsToOther(c *conn) (bool, error) {
	if at := t.other.Addr; c.ip == at.IP && t.r.port == strconv.Itoa(int(at.Port)) {
		return true, nil
	}
	id, err := t.ask(c, "CLUSTER", "MYID")
	if refusal := id.Err(); refusal != nil {
		return !client.Is(refusal, client.ClusterDisabled), err
	}
	return id.Text() == t.other.ID.String(), err
}

// await removes the read deadline for as long as the slot migrates to this target. After a timeout,
// the target could otherwise restore keys that it reads late, when its copies have already been
// deleted. The returned function stops watching the slot.
func (t *transfer) await(c *conn) (end func()) {
	c.SetReadDeadline(time.Time{})
	over, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		again := time.NewTicker(awaitEvery)
		defer again.Stop()
		for {
			select {
			case <-over:
				return
			case <-again.C:
			}
			if t.m.opt.Safe.MovesTo(t.slot) != t.moves {
				c.SetReadDeadline(time.Now())
				return
			}
		}
	}()
	return func() {
		close(over)
		<-done
	}
}

const awaitEvery = 50 * time.Millisecond

// ask sends a command and returns the reply.
func (t *transfer) ask(c *conn, args ...string) (resp.Reply, error) {
	c.SetDeadline(time.Now().Add(t.r.timeout + confirmSlice))
	return c.Send(args...)
}

var errLine = errors.New("migrate: the target's reply is not a valid RESP line")

// readLine returns the next reply without its line end. It is valid until the next call.
func (t *transfer) readLine(c *conn) ([]byte, error) {
	if t.moves == "" {
		c.SetReadDeadline(time.Now().Add(t.r.timeout))
	}
	line, err := c.Line()
	if err != nil {
		return nil, err
	}
	if len(line) == 0 || line[0] != '+' && line[0] != '-' {
		return nil, errLine
	}
	return line, nil
}
