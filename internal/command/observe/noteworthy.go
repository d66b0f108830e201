package observe

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/journal"
)

// noteworthy makes events from what is counted elsewhere: slow commands, and commands that
// were refused because of the node's state. Only the goroutine that calls Note uses it.
type noteworthy struct {
	slow    int64            // id of the next entry of the slow log
	refused map[string]int64 // counts at the last look
	told    map[string]time.Time
}

// slowEvents is how many slow commands get an event each, in one second.
const slowEvents = 5

// refusedEvery is how often the same kind of refusal makes an event.
const refusedEvery = 10 * time.Second

// refusals gives the meaning of the error codes with which commands are refused because of
// the node's state.
var refusals = map[string]string{
	"OOM": "this node has reached", "MISCONF": "the data cannot be written to disk", "NOREPLICAS": "too few replicas are in sync",
	"READONLY": "this node is a replica", "MASTERDOWN": "the link to the primary is down", "CLUSTERDOWN": "the cluster is down",
	"LOADING": "this node is loading its data", "BUSY": "a script has exceeded busy-reply-threshold",
}

// Note is called once a second and writes to the journal what is worth an event.
func (ob *Observer) Note(j *journal.Journal, now time.Time) {
	n := &ob.notes
	entries := ob.Slow.since(n.slow)
	if len(entries) > 0 {
		n.slow = entries[len(entries)-1].id + 1
	}
	slices.SortStableFunc(entries, func(a, b slowEntry) int { return cmp.Compare(b.micros, a.micros) })
	for i := range entries[:min(len(entries), slowEvents)] {
		e := &entries[i]
		args := strings.Join(e.args, " ")
		if len(args) > eventBytes {
			args = args[:eventBytes] + "..."
		}
		text := fmt.Sprintf("%s took %.1f ms", args, float64(e.micros)/1000)
		if more := len(entries) - slowEvents; i == slowEvents-1 && more == 1 {
			text += "; 1 more command was slow"
		} else if i == slowEvents-1 && more > 1 {
			text += fmt.Sprintf("; %d more commands were slow", more)
		}
		j.Add(journal.Event{At: now, Kind: "slow", Text: text, Other: e.addr})
	}
	if n.refused == nil {
		n.refused, n.told = map[string]int64{}, map[string]time.Time{}
	}
	ob.o.Engine.Stats.Errors(func(kind string, count int64) {
		why := refusals[kind]
		if why == "" || count <= n.refused[kind] || now.Sub(n.told[kind]) < refusedEvery {
			if count < n.refused[kind] {
				n.refused[kind] = count // lower after CONFIG RESETSTAT
			}
			return
		}
		if kind == "OOM" {
			why += " " + ob.memoryLimit()
		}
		subject := "1 command was"
		if added := count - n.refused[kind]; added > 1 {
			subject = fmt.Sprint(added, " commands were")
		}
		j.Add(journal.Event{At: now, Kind: "refused", Alarm: true, Text: fmt.Sprintf("%s refused (%s): %s", subject, kind, why)})
		n.refused[kind], n.told[kind] = count, now
	})
}

// memoryLimit names the lowest limit on memory, which is the one that refuses writes.
func (ob *Observer) memoryLimit() string {
	name, lowest := "the end of its address space for data (memory-reserve, or ulimit -v)", cmp.Or(ob.o.Heap.Limit(), math.MaxInt64)
	if ob.o.Container != nil {
		if _, room := ob.o.Container(); room > 0 && room < lowest {
			name, lowest = "the memory limit of its container", room
		}
	}
	if limit := ob.o.Config.MaxMemory.Get(); limit > 0 && limit <= lowest {
		name = "maxmemory"
	}
	return name
}

// since returns the entries from id on, oldest first.
func (l *SlowLog) since(id int64) []slowEntry {
	l.mu.Lock()
	defer l.mu.Unlock()
	i, _ := slices.BinarySearchFunc(l.entries, id, func(e slowEntry, id int64) int { return cmp.Compare(e.id, id) })
	return slices.Clone(l.entries[i:])
}

// eventBytes is how much of a slow command an event shows.
const eventBytes = 128
