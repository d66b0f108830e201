package byslot

import (
	"fmt"
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
)

// After SETSLOT STABLE, a slot counts as divided until its owner has heard that the other node has no
// keys of it. If no key has moved, that takes about one tick of the bus.
const (
	wholeTime = time.Second
	wholePoll = 10 * time.Millisecond
)

// awaitWhole gives the slots of a MIGRATESLOTS a moment to become whole. It reports no errors, and
// does not wait in a transaction.
func (m *Mover) awaitWhole(c *command.Ctx) {
	var slots Slots
	for i := range c.Argv {
		if isSlotsRange(c.Argv[i]) {
			parseRanges(c.Argv[i+1:], &slots)
		}
	}

	began := time.Now()
	for c.MayBlock && m.dividedAdvice(&slots) != "" && time.Since(began) < wholeTime {
		engine.SessionOf(c).Wait(engine.ForOutside, func() { time.Sleep(wholePoll) })
	}
}

// dividedAdvice says what to do about the first of the slots that is divided. It is empty if none is.
func (m *Mover) dividedAdvice(slots *Slots) (advice string) {
	slots.Each(func(slot int) {
		if advice == "" && m.o.Cluster.Divided(slot) {
			advice = fmt.Sprintf("slot %d may have keys on two nodes. Run skein cluster fix or redis-cli --cluster fix", slot)
		}
	})
	return advice
}
