package proxy

import (
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/cluster/proxy/link"
	"github.com/skeindb/skein/internal/command"
)

// place says which part of a split command has a key, or a queued command, and at which position.
type place struct{ part, index int }

// split runs a command on keys, or on keys with their values, once for each slot. Each part gets the arguments that follow the keys.
func (c *Client) split(r request) reply {
	parts, order := splitBySlot(r)
	if parts == nil {
		return errorReply(command.WrongArity(r.Spec.Full))
	}
	return c.inParts(link.NewCall(r, manySlot), func() reply { return c.merge(parts, order) })
}

// inParts runs the parts of a call, unless its client has given it up. Once they are under way, none is dropped for
// that reason, because the others may have run. whole is nil if a part has run already.
func (c *Client) inParts(whole *link.Call, run func() reply) reply {
	if whole != nil && c.givenUp(whole) {
		return c.lastReply(whole)
	}

	outer := c.splitting
	c.splitting = true
	defer func() { c.splitting = outer }()
	return run()
}

// splitBySlot returns no parts if a value is missing.
func splitBySlot(r request) (parts []*link.Call, order []place) {
	first, last, step, _ := r.Spec.KeyRange(len(r.Argv))
	if (len(r.Argv)-first)%step != 0 {
		return nil, nil
	}
	partOf := map[uint16]int{}
	for i := first; i <= last; i += step {
		slot := hashslot.Slot(r.Argv[i])
		n, ok := partOf[slot]
		if !ok {
			n, partOf[slot] = len(parts), len(parts)
			parts = append(parts, link.NewCall(request{Spec: r.Spec, Argv: r.Argv[:first:first]}, int(slot)))
		}
		order = append(order, place{n, (len(parts[n].Argv) - first) / step})
		parts[n].Argv = append(parts[n].Argv, r.Argv[i:i+step]...)
	}

	rest := r.Argv[first+len(order)*step:]
	for _, part := range parts {
		part.Argv = append(part.Argv, rest...)
	}
	return parts, order
}

func (c *Client) merge(parts []*link.Call, order []place) reply {
	if failure, ok := c.settleAll(parts); !ok {
		return failure
	}
	return c.p.policies[parts[0].Spec.ID].split(parts, order)
}

// settleAll settles the parts of a command, and reports whether all have succeeded. If not, it returns the
// command's reply. An error would tell the client that nothing was written, so there is none if something was.
func (c *Client) settleAll(parts []*link.Call) (failure reply, ok bool) {
	parts = c.doubtfulFirst(parts)
	for i, part := range parts {
		c.settle(parts[i:])
		if part.Succeeded() {
			continue
		}
		c.p.noteRefusal(part)
		for _, other := range parts {
			if other.State() == link.Unknown || (other.State() == link.Answered && !other.Repeatable() && !other.Result().Failed()) {
				return link.NoReply(), false
			}
		}
		return part.Result(), false
	}
	return nil, true
}

func mergeOK([]*link.Call, []place) reply { return okReply() }

func mergeSum(parts []*link.Call, _ []place) reply {
	var sum int64
	for _, part := range parts {
		sum += part.Result().Int()
	}
	return intReply(sum)
}

func mergeValues(parts []*link.Call, order []place) reply {
	elems := make([][]reply, len(parts))
	for i, part := range parts {
		elems[i] = part.Result().Elems()
	}
	values := make([]reply, len(order))
	for i, at := range order {
		if at.index >= len(elems[at.part]) {
			return link.NoReply()
		}
		values[i] = elems[at.part][at.index]
	}
	return arrayReply(values...)
}
