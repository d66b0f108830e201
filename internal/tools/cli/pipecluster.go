package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
)

// loader sends the input of --pipe to the primaries of a cluster. It works in batches: all nodes
// get their part of a batch at once, and redirected commands are sent again, in order, before the
// next batch. So the commands on one key run in the order of the input.
type loader struct {
	*tool
	slots    *layout
	nodes    map[string]*session
	firstKey map[string]int // by command: the index of its first key, noKeys or askServer
	count    *tally

	batch    []*request
	open     *request // a transaction before its EXEC
	watching bool
}

// request is one command, or a whole transaction.
type request struct {
	commands []byte
	n        int
	slot     int  // or noSlot
	watched  bool // a transaction after WATCH, which must not move to another connection
	replies  []resp.Reply
}

const (
	noSlot    = -1
	noKeys    = 0
	askServer = -1

	pipeBatchBytes = 256 << 10
)

func (t *tool) pipeToCluster(slots *layout, count *tally) error {
	l := &loader{tool: t, slots: slots, nodes: map[string]*session{}, firstKey: map[string]int{}, count: count}
	defer func() {
		for _, node := range l.nodes {
			node.hangUp()
		}
	}()
	parser := resp.Parser{MaxBulk: -1}
	var buf []byte
	for ended := false; !ended; {
		buf = slices.Grow(buf, pipeBatchBytes)
		n, err := t.in.Read(buf[len(buf) : len(buf)+pipeBatchBytes])
		if buf = buf[:len(buf)+n]; err == io.EOF {
			ended = true
			if len(buf) > 0 && buf[0] != '*' {
				buf = append(buf, '\n') // the last line needs no line end
			}
		} else if err != nil {
			return err
		}
		for err = nil; err == nil; {
			var args [][]byte
			args, n, err = parser.Next(buf, nil)
			if buf = buf[n:]; err == nil {
				err = l.add(args)
			}
		}
		if errors.Is(err, resp.ErrMore) {
			err = nil
		}
		if err := errors.Join(err, l.flush()); err != nil {
			return err
		}
	}
	if len(buf) > 0 || l.open != nil {
		return errors.New("the input ends in the middle of a command or transaction, which was not sent")
	}
	fmt.Fprintln(t.out, allSent)
	return nil
}

// add puts a command into the batch.
func (l *loader) add(args [][]byte) error {
	name := strings.ToLower(string(args[0]))
	if l.open == nil && forAllPrimaries(name) {
		return l.broadcast(name, args)
	}
	if forAllPrimaries(name) && name != "unwatch" && len(l.slots.primaries) > 1 {
		return fmt.Errorf("%s must reach all primaries, but a transaction runs on only one. The transaction was not sent; move the command out of it", strings.ToUpper(name))
	}
	slot, err := l.slotOf(name, args)
	if err != nil {
		return err
	}
	r := cmp.Or(l.open, &request{slot: noSlot})
	r.commands, r.n = resp.AppendCommand(r.commands, args...), r.n+1
	if r.slot == noSlot {
		r.slot = slot
	}
	switch {
	case name == "multi":
		l.open, r.watched = r, l.watching
	case l.open == nil:
		l.batch, l.watching = append(l.batch, r), l.watching || name == "watch"
	case name == "exec" || name == "discard":
		l.batch, l.open, l.watching = append(l.batch, r), nil, false
	}
	return nil
}

// forAllPrimaries reports whether a command without keys affects the data or the later commands,
// so that every primary must get it.
func forAllPrimaries(name string) bool {
	switch name {
	case "auth", "hello", "select", "unwatch", "flushall", "flushdb", "swapdb", "script", "function":
		return true
	}
	return false
}

// broadcast sends a command to every primary, and counts one reply: an error, if there is one.
func (l *loader) broadcast(name string, args [][]byte) error {
	if err := l.flush(); err != nil {
		return err
	}
	var words []string
	for _, arg := range args {
		words = append(words, string(arg))
	}
	var reply resp.Reply
	for _, addr := range l.slots.primaries {
		v, err := l.node(addr).ask(words)
		if err != nil {
			return err
		}
		if reply.Err() == nil {
			reply = v
		}
	}
	l.remember(name, words, reply) // for nodes that a redirect names later
	l.watching = l.watching && name != "unwatch"
	l.count.add(reply)
	return nil
}

// slotOf returns the slot of a command's first key.
func (l *loader) slotOf(name string, args [][]byte) (int, error) {
	first, known := l.firstKey[name]
	if !known {
		v, err := l.query("COMMAND", "INFO", name)
		if err != nil && !client.Refused(err) {
			return 0, err
		}
		first = firstKeyIndex(v)
		l.firstKey[name] = first
	}
	if first > 0 && first < len(args) {
		return int(hashslot.Slot(args[first])), nil
	}
	if first == askServer {
		question := []string{"COMMAND", "GETKEYS"}
		for _, arg := range args {
			question = append(question, string(arg))
		}
		keys, err := l.query(question...)
		if len(keys.Elems) > 0 {
			return int(hashslot.Slot(keys.Elems[0].Str)), nil
		} else if err != nil && !client.Refused(err) {
			return 0, err
		}
	}
	return noSlot, nil // if it has a key after all, the node redirects it
}

// firstKeyIndex reads the reply to COMMAND INFO for one command.
func firstKeyIndex(v resp.Reply) int {
	const flags, firstKey, subcommands = 2, 3, 9 // positions in the reply
	if len(v.Elems) == 0 || len(v.Elems[0].Elems) <= firstKey {
		return noKeys
	}
	info := v.Elems[0].Elems
	movable := slices.ContainsFunc(info[flags].Elems, func(flag resp.Reply) bool { return flag.Text() == "movablekeys" })
	if info[firstKey].Int == 0 && (movable || len(info) > subcommands && len(info[subcommands].Elems) > 0) {
		return askServer
	}
	return int(info[firstKey].Int)
}

func (l *loader) node(addr string) *session {
	if l.nodes[addr] == nil {
		l.nodes[addr] = l.at(addr)
	}
	return l.nodes[addr]
}

func (l *loader) nodeFor(r *request) *session {
	if r.slot == noSlot || l.slots.owner[r.slot] == "" {
		return l.node(l.slots.primaries[0])
	}
	return l.node(l.slots.owner[r.slot])
}

// flush sends the batch and counts its replies.
func (l *loader) flush() error {
	batch := l.batch
	l.batch = nil
	parts := map[*session][]*request{}
	for _, r := range batch {
		node := l.nodeFor(r)
		parts[node] = append(parts[node], r)
	}
	var wg sync.WaitGroup
	errs := make(chan error, len(parts))
	for node, part := range parts {
		wg.Go(func() { errs <- l.deliver(node, part...) })
	}
	wg.Wait()
	var err error
	for range parts {
		err = errors.Join(err, <-errs)
	}
	for _, r := range batch {
		if err == nil {
			err = l.followRedirects(r)
		}
		for _, v := range r.replies {
			l.count.add(v)
		}
	}
	return err
}

// deliver sends requests to one node and stores their replies.
func (l *loader) deliver(node *session, requests ...*request) error {
	var commands []byte
	n := 0
	for _, r := range requests {
		commands, n = append(commands, r.commands...), n+r.n
	}
	replies, err := node.pipeline(commands, n, time.Duration(l.pipeTimeout)*time.Second)
	for _, r := range requests {
		n := min(r.n, len(replies))
		r.replies, replies = replies[:n], replies[n:]
	}
	return err
}

// followRedirects sends a request again while it is redirected. It has not run then: a redirect
// inside a transaction aborts the whole transaction.
func (l *loader) followRedirects(r *request) error {
	for range maxRedirects {
		at := slices.IndexFunc(r.replies, func(v resp.Reply) bool { _, ok := l.redirect(v); return ok })
		if at < 0 || r.watched {
			break
		}
		to, _ := l.redirect(r.replies[at])
		if r.n > 1 && r.slot != noSlot && to.Slot != r.slot {
			break // a transaction over several slots can run nowhere
		}
		requests := []*request{r}
		if to.Ask {
			requests = []*request{{commands: resp.AppendCommandStrings(nil, "ASKING"), n: 1}, r}
		} else {
			l.slots.owner[to.Slot] = to.Addr
		}
		if err := l.deliver(l.node(to.Addr), requests...); err != nil {
			return err
		}
	}
	return nil
}
