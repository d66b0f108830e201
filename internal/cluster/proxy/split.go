package proxy

import (
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/command"
)

// place says which part of a split command has a key, or a queued command, and at which position.
type place struct{ part, index int }

// split runs a command on keys, or on keys with their values, once for each slot. Each part gets the arguments that follow the keys.
func (c *Client) split(r request) reply {
	parts, order := splitBySlot(r)
	if parts == nil {
		return errorReply(command.WrongArity(r.spec.Full))
	}
	return c.merge(parts, order)
}

// splitBySlot returns no parts if a value is missing.
func splitBySlot(r request) (parts []*call, order []place) {
	first, last, step, _ := r.spec.KeyRange(len(r.argv))
	if (len(r.argv)-first)%step != 0 {
		return nil, nil
	}
	partOf := map[uint16]int{}
	for i := first; i <= last; i += step {
		slot := hashslot.Slot(r.argv[i])
		n, ok := partOf[slot]
		if !ok {
			n, partOf[slot] = len(parts), len(parts)
			parts = append(parts, newCall(request{r.spec, r.argv[:first:first]}, int(slot)))
		}
		order = append(order, place{n, (len(parts[n].argv) - first) / step})
		parts[n].argv = append(parts[n].argv, r.argv[i:i+step]...)
	}

	rest := r.argv[first+len(order)*step:]
	for _, part := range parts {
		part.argv = append(part.argv, rest...)
	}
	return parts, order
}

func (c *Client) merge(parts []*call, order []place) reply {
	if failure, ok := c.settleAll(parts); !ok {
		return failure
	}
	return c.p.policies[parts[0].spec.ID].split(parts, order)
}

// settleAll settles the parts of a command, and reports whether all have succeeded. If not, it returns the
// command's reply. An error would tell the client that nothing was written, so there is none if something was.
func (c *Client) settleAll(parts []*call) (failure reply, ok bool) {
	parts = c.doubtfulFirst(parts)
	for i, part := range parts {
		if c.settle(parts[i:]); part.state == answered && !part.reply.failed() {
			continue
		}
		c.p.noteRefusal(part)
		for _, other := range parts {
			if other.state == unknown || other.state == answered && !other.repeatable && !other.reply.failed() {
				return noReply(), false
			}
		}
		return part.result(), false
	}
	return nil, true
}

func mergeOK([]*call, []place) reply { return okReply() }

func mergeSum(parts []*call, _ []place) reply {
	var sum int64
	for _, part := range parts {
		sum += part.reply.int()
	}
	return intReply(sum)
}

func mergeValues(parts []*call, order []place) reply {
	elems := make([][]reply, len(parts))
	for i, part := range parts {
		elems[i] = part.reply.elems()
	}
	values := make([]reply, len(order))
	for i, at := range order {
		if at.index >= len(elems[at.part]) {
			return noReply()
		}
		values[i] = elems[at.part][at.index]
	}
	return arrayReply(values...)
}
