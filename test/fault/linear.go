package fault

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/skeindb/skein/internal/cluster/model"
)

// An operation is what a client did with one register, or learned about it. A register is a key
// that is overwritten again and again, or one that is written once: then its value is written.
type operation struct {
	kind     string // as the report shows it
	node     *node
	shard    model.NodeID  // of node, for a write
	from, to time.Duration // to is never if no reply came
	writes   string        // the new value; "" for a read
	found    string        // the value before
	blind    bool          // found is not known
}

const (
	never    = time.Duration(math.MaxInt64)
	written  = "present"
	anyValue = "any value" // written by a loss of data; the next read finds out which
)

func (o *operation) String() string {
	text := fmt.Sprintf("%s at %s, %s to ", o.kind, o.node, seconds(o.from))
	if o.to == never {
		text += "no reply"
	} else {
		text += seconds(o.to)
	}
	if !o.blind {
		text += fmt.Sprintf(", found %q", o.found)
	}
	if o.writes != "" {
		text += fmt.Sprintf(", wrote %q", o.writes)
	}
	return text
}

// registers is the history of a group's registers, by name.
type registers map[string][]*operation

func (h registers) add(name string, o *operation) { h[name] = append(h[name], o) }

var registerModel = porcupine.Model{
	Init: func() any { return "" },
	Step: func(state, input, _ any) (bool, any) {
		o := input.(*operation)
		fits := o.found == state || state == anyValue
		if o.writes != "" {
			return o.blind || fits, o.writes
		}
		return fits, o.found
	},
}

// violation returns the first register whose history up to a time is not linearizable, with the
// last operations up to the one that makes it so. It returns "" if there is none.
func (h registers) violation(until time.Duration) string {
	for _, name := range slices.Sorted(maps.Keys(h)) {
		ops := h[name]
		if linearizable(ops, until) {
			continue
		}
		var ends []time.Duration
		for _, o := range ops {
			ends = append(ends, min(o.to, until))
		}
		slices.Sort(ends)
		end := ends[slices.IndexFunc(ends, func(t time.Duration) bool { return !linearizable(ops, t) })]
		var lines []string
		for _, o := range ops {
			if o.from <= end {
				lines = append(lines, o.String())
			}
		}
		return fmt.Sprintf("the history of %s is not linearizable at %s: %s", name, seconds(end), strings.Join(lines[max(len(lines)-6, 0):], "; "))
	}
	return ""
}

// linearizable checks the history as it was known at a time. A write without a reply that nobody
// has seen is left out: it need not have happened, and each would double the search.
func linearizable(ops []*operation, until time.Duration) bool {
	seen := map[string]bool{}
	for _, o := range ops {
		if o.to <= until && o.to != never && !o.blind {
			seen[o.found] = true
		}
	}
	var history []porcupine.Operation
	for _, o := range ops {
		known := *o
		if o.to > until || o.to == never {
			if o.from > until || o.writes == "" || !seen[o.writes] {
				continue
			}
			known.to, known.blind = never, true
		}
		history = append(history, porcupine.Operation{Input: &known, Call: int64(known.from), Return: int64(known.to)})
	}
	return porcupine.CheckOperations(registerModel, history)
}
