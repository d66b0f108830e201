package function

import (
	"regexp"
	"slices"
	"sync/atomic"

	"github.com/skeindb/skein/internal/command"
)

// confinement says whether a script that builds key names can be trusted to stay in the slot of its declared
// keys. In a cluster of several shards it must, to work wherever the slots are. It then needs only that
// slot's lock, and runs at the same time as others (command.Spec.StaysInSlot).
//
// A script or function with flags is refused keys of other slots, unless it has allow-cross-slot-keys. Any
// other script may use them if they happen to be on this node, so it has to earn the trust.
type confinement struct {
	stayed atomic.Int32 // calls that stayed in their slot, up to trialRuns
	left   atomic.Bool  // a call has left its slot, or the script's text suggests that one may
}

// trialRuns is how often a script must have stayed in its slot.
const trialRuns = 16

// staysInSlot reports whether k is trusted. k may be nil.
func (k *code) staysInSlot() bool {
	if k == nil || k.allowCross || k.confined.left.Load() {
		return false
	}
	return k.declared || k.confined.stayed.Load() >= trialRuns
}

// ended records the end of a call with keys.
func (c *confinement) ended() {
	if c.stayed.Load() < trialRuns {
		c.stayed.Add(1)
	}
}

// inspect notes what the text of a script says about the keys that it uses.
func (l *Libraries) inspect(k *code, body []byte) {
	if k.undeclared = l.usesUndeclaredKeys(body); k.undeclared {
		k.confined.left.Store(l.namesGlobalCommand(body))
	}
}

var quotedWord = regexp.MustCompile(`['"\[]([A-Za-z][\w.]*)['"\]]`)

// namesGlobalCommand reports whether a string in a script is the name of a command that may need the locks of
// all slots, such as KEYS.
func (l *Libraries) namesGlobalCommand(body []byte) bool {
	if l.Table == nil {
		return true
	}
	global := func(spec *command.Spec) bool {
		return spec.Flags&command.NoScript == 0 && (spec.Flags&(command.Global|command.OwnLocks) != 0 || spec.GlobalIf != nil)
	}
	return slices.ContainsFunc(quotedWord.FindAllSubmatch(body, -1), func(m [][]byte) bool {
		spec := l.Table().Lookup(m[1:])
		return spec != nil && (global(spec) || slices.ContainsFunc(spec.Subs, global))
	})
}
