package observe

import (
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/hotkeys"
	"github.com/skeindb/skein/internal/data/store"
)

// hotKeys is the state of the command HOTKEYS.
type hotKeys struct {
	engine *engine.Engine

	mu   sync.Mutex
	last *measurement // nil before START and after RESET
}

// measurement is one run from HOTKEYS START to its end.
type measurement struct {
	costs    hotkeys.Costs
	count    int           // keys to report
	duration time.Duration // 0: until STOP
	began    reading
	ended    *reading // nil while it runs
}

// reading is the time of day and the CPU time of the process at one moment.
type reading struct {
	at           time.Time
	system, user time.Duration
}

func (h *hotKeys) read() reading {
	system, user := cpuTimes()
	return reading{h.engine.Clock.Now(), system, user}
}

// running reports whether a measurement is in progress, after ending one whose time is up.
// The caller holds mu.
func (h *hotKeys) running() bool {
	m := h.last
	if m != nil && m.ended == nil && m.duration > 0 && h.engine.Clock.Since(m.began.at) >= m.duration {
		h.end()
	}
	return m != nil && m.ended == nil
}

func (h *hotKeys) end() {
	h.engine.Costs.Store(nil)
	now := h.read()
	h.last.ended = &now
}

// tick ends a measurement whose time is up.
func (h *hotKeys) tick() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.running()
}

func (h *hotKeys) start(c *command.Ctx) {
	m := &measurement{count: 10}
	a := c.ArgsFrom(2)
	if a.Left() < 2 || !a.Is("metrics") {
		c.Error("ERR METRICS parameter is required")
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.running() {
		c.Error("ERR hotkey tracking session already in progress")
		return
	}
	m.costs.Ratio = 1
	readMetrics(a, &m.costs)
	for a.More() {
		switch {
		case a.Left() < 2:
			a.Syntax()
		case a.Is("count"):
			m.count = positive(a, 64, "ERR COUNT must be between 1 and 64")
		case a.Is("duration"):
			m.duration = time.Duration(positive(a, 1000000, "ERR DURATION must be between 1 and 1000000")) * time.Second
		case a.Is("sample"):
			m.costs.Ratio = positive(a, math.MaxInt32, "ERR SAMPLE ratio must be positive")
		case !a.Is("slots"):
			a.Syntax()
		case !c.Limits().ClusterMode:
			a.Fail("ERR SLOTS parameter cannot be used in non-cluster mode")
		case m.costs.Slots != nil:
			a.Fail("ERR SLOTS parameter already specified")
		default:
			m.costs.Slots = h.readSlots(a)
		}
	}
	if !a.Done() {
		return
	}
	m.began, h.last = h.read(), m
	h.engine.Costs.Store(&m.costs)
	c.OK()
}

// positive reads a number from 1 to most. fault is the error for any other argument.
func positive(a *command.Args, most int64, fault string) int {
	n := a.IntOr(fault)
	if n < 1 || n > most {
		a.Fail(fault)
		return 0
	}
	return int(n)
}

// readMetrics reads what follows METRICS. Like Redis, it skips names that it does not know.
func readMetrics(a *command.Args, costs *hotkeys.Costs) {
	n := positive(a, 2, "ERR METRICS count must be > 0 and <= 2")
	if n > a.Left() {
		a.Fail("ERR METRICS count does not match number of metric types provided")
	}
	once := func(seen *bool, name string) {
		if *seen {
			a.Fail("ERR METRICS " + name + " defined more than once!")
		}
		*seen = true
	}
	for range n {
		switch name := a.Next(); {
		case command.Word(name, "cpu"):
			once(&costs.CPU, "CPU")
		case command.Word(name, "net"):
			once(&costs.Net, "NET")
		}
	}
	if !costs.CPU && !costs.Net {
		a.Fail("ERR METRICS no valid metrics passed. Supported: CPU|NET")
	}
}

// readSlots reads what follows SLOTS.
func (h *hotKeys) readSlots(a *command.Args) []bool {
	const errSlot = "ERR Invalid or out of range slot"
	n := positive(a, store.Slots, "ERR SLOTS count must be between 1 and 16384")
	if n > a.Left() {
		a.Fail("ERR not enough slot numbers provided")
	}
	selected := make([]bool, store.Slots)
	for ; n > 0 && a.More(); n-- {
		switch slot := a.IntOr(errSlot); {
		case slot < 0 || slot >= store.Slots:
			a.Fail(errSlot)
		case !h.serves(int(slot)):
			a.Fail(fmt.Sprintf("ERR slot %d not handled by this node", slot))
		case selected[slot]:
			a.Fail("ERR duplicate slot number")
		default:
			selected[slot] = true
		}
	}
	return selected
}

// serves reports whether commands for a slot may run here. A replica's view does not have its
// primary's slots, so a replica accepts all.
func (h *hotKeys) serves(slot int) bool {
	v := h.engine.View()
	return !v.Cluster || v.Replica || v.Held != nil && v.Held[slot>>6]&(1<<(slot&63)) != 0
}

func (h *hotKeys) stop(c *command.Ctx) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.running() {
		c.Null()
		return
	}
	h.end()
	c.OK()
}

func (h *hotKeys) reset(c *command.Ctx) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.running() {
		c.Error("ERR hotkey tracking session in progress, stop tracking first")
		return
	}
	h.last = nil
	c.OK()
}

func (h *hotKeys) get(c *command.Ctx) {
	h.mu.Lock()
	defer h.mu.Unlock()
	active, m := h.running(), h.last
	if m == nil {
		c.Null()
		return
	}
	end, costs := h.read(), &m.costs
	if !active {
		end = *m.ended
	}
	c.Array(1) // a proxy would have one entry for each node
	mark, fields := c.Defer(), 0
	field := func(name string) {
		c.BulkString(name)
		fields++
	}
	number := func(shown bool, name string, n int64) {
		if shown {
			field(name)
			c.Int(n)
		}
	}
	ranking := func(shown bool, name string, keys []hotkeys.Cost, unit int64) {
		if !shown {
			return
		}
		field(name)
		c.Array(2 * len(keys))
		for _, k := range keys {
			c.BulkString(k.Key)
			c.Int(k.Amount / unit)
		}
	}
	selected := costs.Slots != nil
	sampled := selected && costs.Ratio > 1
	number(active, "tracking-active", 1)
	number(!active, "tracking-active", 0)
	number(true, "sample-ratio", int64(costs.Ratio))
	field("selected-slots")
	if selected {
		replySlotRanges(c, func(slot int) bool { return costs.Slots[slot] })
	} else {
		replySlotRanges(c, h.serves)
	}
	number(sampled, "sampled-commands-selected-slots-us", costs.Sampled.Nanos.Load()/1000)
	number(selected, "all-commands-selected-slots-us", costs.Selected.Nanos.Load()/1000)
	number(true, "all-commands-all-slots-us", costs.All.Nanos.Load()/1000)
	number(sampled, "net-bytes-sampled-commands-selected-slots", costs.Sampled.Bytes.Load())
	number(selected, "net-bytes-all-commands-selected-slots", costs.Selected.Bytes.Load())
	number(true, "net-bytes-all-commands-all-slots", costs.All.Bytes.Load())
	number(true, "collection-start-time-unix-ms", m.began.at.UnixMilli())
	number(true, "collection-duration-ms", end.at.Sub(m.began.at).Milliseconds())
	number(costs.CPU, "total-cpu-time-user-ms", (end.user - m.began.user).Milliseconds())
	number(costs.CPU, "total-cpu-time-sys-ms", (end.system - m.began.system).Milliseconds())
	number(costs.Net, "total-net-bytes", costs.Sampled.Bytes.Load())
	nanos, bytes := costs.Top(m.count)
	ranking(costs.CPU, "by-cpu-time-us", nanos, 1000)
	ranking(costs.Net, "by-net-bytes", bytes, 1)
	c.EndMap(mark, fields)
}

// replySlotRanges replies with a set of slots: [first, last] for each range, [slot] for a single one.
func replySlotRanges(c *command.Ctx, has func(slot int) bool) {
	mark, n := c.Defer(), 0
	for slot := 0; slot < store.Slots; slot++ {
		if !has(slot) {
			continue
		}
		first := slot
		for slot+1 < store.Slots && has(slot+1) {
			slot++
		}
		if n++; first == slot {
			c.Array(1)
		} else {
			c.Array(2)
			c.Int(int64(first))
		}
		c.Int(int64(slot))
	}
	c.EndArray(mark, n)
}

// collect adds the fields of INFO hotkeys, which exist only between START and RESET.
func (h *hotKeys) collect(s *stats.Set) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.last != nil {
		s.Gauge("hotkeys-tracking-active", stats.Flag(h.running()), "1 while HOTKEYS measures.")
	}
}

func hotkeysHelp(c *command.Ctx) {
	c.Help("START METRICS <count> [CPU] [NET] [COUNT <k>] [DURATION <seconds>] [SAMPLE <ratio>] [SLOTS <count> <slot> ...]",
		"    Start to measure the CPU time, the network traffic or both of each key. GET will report",
		"    the top <k> keys (default: 10). SAMPLE counts only one command in <ratio>.",
		"STOP",
		"    Stop measuring, and keep the results.",
		"GET",
		"    Return the results so far.",
		"RESET",
		"    Discard the results of a measurement that has stopped.")
}
