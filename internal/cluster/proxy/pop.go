package proxy

import (
	"context"
	"slices"
	"time"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/proxy/link"
	"github.com/skeindb/skein/internal/command"
)

// pop describes a command that takes from the first of its keys that is not empty.
type pop struct {
	counted bool   // its form is "timeout numkeys key... end [COUNT n]", not "key... timeout"
	push    string // the command that undoes it; "" if that depends on the end
}

// single returns the command for one key.
func (p *pop) single(name, key []byte, options [][]byte) [][]byte {
	if p.counted {
		return append([][]byte{name, []byte("0"), []byte("1"), key}, options...)
	}
	return [][]byte{name, key, []byte("0")}
}

// operands returns the keys of a command whose key count is valid, and the arguments after them.
func (p *pop) operands(argv [][]byte) (keys, options [][]byte) {
	if !p.counted {
		return argv[1 : len(argv)-1], nil
	}
	n, _ := command.ParseInt(argv[2])
	return argv[3 : 3+n], argv[3+n:]
}

// undo returns the command that puts back the elements of a reply.
func (p *pop) undo(argv [][]byte, got []reply) []string {
	args := []string{p.push, string(got[0].Text())}
	if _, options := p.operands(argv); p.push == "zadd" {
		args = append(args, "NX")
	} else if p.counted && command.Word(options[0], "left") {
		args[0] = "lpush"
	} else if p.counted {
		args[0] = "rpush"
	}
	// Backwards, the last element goes in first, and a score comes before its member.
	var add func([]reply)
	add = func(list []reply) {
		for _, e := range slices.Backward(list) {
			if inner := e.Elems(); inner != nil {
				add(inner)
			} else {
				args = append(args, string(e.Text()))
			}
		}
	}
	add(got[1:])
	return args
}

// popAny runs a pop on keys in several slots. Blocking at several owners could take an element at each. So
// it tries one key after the other without blocking, and in between waits without taking anything.
func (c *Client) popAny(b *blocked, p *pop) reply {
	keys, options := p.operands(b.Argv)
	if !b.limit.end.IsZero() {
		defer c.p.o.Clock.AfterFunc(c.p.o.Clock.Until(b.limit.end), b.cancel).Stop()
	}
	for first := true; first || b.ctx.Err() == nil; first = false {
		c.troubled, c.pin = (time.Time{}), c.p.pinOf(c.identity.DB)
		if c.pin != noSlot {
			return c.finishBlocking(b, c.blockingCall(b))
		}
		for _, key := range keys {
			r := request{Spec: b.Spec, Argv: p.single(b.Argv[0], key, options)}
			r.Argv[c.p.timeLimit(r).arg] = b.Argv[b.limit.arg] // the owner checks it
			one := link.NewCall(r, int(hashslot.Slot(key)))
			c.do(one)
			if one.State() == link.Failed && b.ctx.Err() != nil {
				break
			} else if got := one.Result(); !got.Null() {
				return got
			}
		}
		c.awaitAny(b, keys)
	}
	return c.nullArray()
}

// awaitAny returns when one of the keys may exist.
func (c *Client) awaitAny(b *blocked, keys [][]byte) {
	v := c.p.o.View()
	asks := map[model.NodeID][]string{}
	for _, key := range keys {
		if n := v.Owner(int(hashslot.Slot(key))); n != nil {
			asks[n.ID] = append(asks[n.ID], string(key))
		}
	}
	ctx, wake := context.WithTimeout(b.ctx, 2*link.AwaitMillis*time.Millisecond)
	defer wake()
	for node, keys := range asks {
		w := c.p.watch(link.Key{Node: node, Identity: c.identity, Lane: link.PrivateLane}, append([]string{"cluster", "forward", "await", b.Spec.Name}, keys...))
		defer context.AfterFunc(w.ended, wake)()
	}
	<-ctx.Done()
}

// keyWatch is one CLUSTER FORWARD AWAIT. All clients that wait for the same keys share it.
type keyWatch struct{ ended context.Context }

type watchKey struct {
	link.Key
	request string
}

func (p *Proxy) watch(to link.Key, args []string) *keyWatch {
	key := watchKey{to, string(resp.AppendCommandStrings(nil, args...))}
	p.mu.Lock()
	if w := p.watches[key]; w != nil {
		p.mu.Unlock()
		return w
	}
	ended, end := context.WithCancel(context.Background())
	w := &keyWatch{ended}
	p.watches[key] = w
	p.mu.Unlock()
	p.links.Go(func() {
		l, await := p.links.Link(to), link.NewCall(p.links.Request(args...), noSlot)
		l.Do("", await)
		if !await.Succeeded() {
			l.Close()
			time.Sleep(link.CheckEvery)
		}
		p.links.Release(l)
		p.mu.Lock()
		delete(p.watches, key)
		p.mu.Unlock()
		end()
	})
	return w
}
