package waits

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/data/store"
)

// Clients notice a cause if one wait for it takes veryLong, or if for a fifth of the window somebody was in a long
// wait. Neither depends on the number of clients, so one hiccup among thousands of them is no delay.
const (
	// Window is for how long a wait counts after its end.
	Window = 10 * time.Second

	long     = 20 * time.Millisecond
	veryLong = 500 * time.Millisecond
	lasting  = Window / 5

	// trailingPercent is the share of the long waits for which one replica must have trailed the others to be named. Some replica
	// is always the last, and trouble at the primary, such as lost packets, hits now one and now another.
	trailingPercent = 85

	// LongHold is the run time from which a command is remembered as a possible culprit.
	LongHold = 5 * time.Millisecond
	// shortestStall is well above the time for which Go lets one busy goroutine keep a processor.
	shortestStall = 50 * time.Millisecond
)

// window keeps the long waits of the last seconds.
type window struct {
	mu      sync.Mutex
	seconds [Window/time.Second + 1]*second // nil until needed
	covered [CPU + 1]int64                  // up to when the time of long waits has been counted
}

// second is what has ended in one second.
type second struct {
	number  int64
	causes  [CPU + 1]summary
	holders []Holder // the slowest, at most keptHolders
	held    int64    // the run time of all holders that ran as long as a long wait

	throttles, throttled int64
}

const keptHolders = 8

// summary describes the long waits for one cause.
type summary struct {
	calls, nanos int64 // the commands, and the sum of their waits
	covered      int64 // the time in which at least one was waiting
	longest      entry
	blamed       map[Culprit]int64 // the zero Culprit has the waits that nobody is blamed for
}

// Holder is a slow command that may have held locks.
type Holder struct {
	Command, Client, User string
	Ran                   time.Duration
	Slot                  int // or AnySlot

	end int64
}

// at returns the record of the present second. The caller holds mu.
func (w *window) at(now int64) *second {
	number := max(now, 0) / int64(time.Second)
	s := &w.seconds[number%int64(len(w.seconds))]
	if *s == nil || (*s).number != number {
		*s = &second{number: number}
	}
	return *s
}

func (w *window) add(c Cause, e *entry, commands int, now int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := &w.at(now).causes[c]
	s.calls += int64(commands)
	s.nanos += e.nanos * int64(commands)
	s.covered += max(min(e.nanos, e.lastEnd-w.covered[c]), 0)
	w.covered[c] = max(w.covered[c], e.lastEnd)
	if e.nanos > s.longest.nanos {
		s.longest = *e
	}
	s.blame(e.culprit, e.nanos)
}

func (s *summary) blame(who Culprit, nanos int64) {
	if s.blamed == nil {
		s.blamed = map[Culprit]int64{}
	}
	s.blamed[who] += nanos
}

func (w *window) blame(c Cause, who Culprit, nanos, now int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.at(now).causes[c].blame(who, nanos)
}

func (w *window) throttle(times, nanos, now int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.at(now)
	s.throttles += times
	s.throttled += nanos
}

func (w *window) reset() {
	w.mu.Lock()
	defer w.mu.Unlock()
	clear(w.seconds[:])
}

// NoteHolder records a command that has just ended after LongHold or more.
func (l *Ledger) NoteHolder(h Holder) {
	w := &l.recent
	h.end = l.now()
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.at(h.end)
	if h.Ran >= long {
		s.held += int64(h.Ran)
	}
	s.holders = append(s.holders, h)
	slices.SortFunc(s.holders, func(a, b Holder) int { return cmp.Compare(b.Ran, a.Ran) })
	s.holders = s.holders[:min(len(s.holders), keptHolders)]
}

// sum returns the whole window as one record.
func (w *window) sum(now int64) (sum second) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, s := range w.seconds {
		if s == nil || now/int64(time.Second)-s.number >= int64(len(w.seconds)) {
			continue
		}
		sum.holders = append(sum.holders, s.holders...)
		sum.held += s.held
		sum.throttles += s.throttles
		sum.throttled += s.throttled
		for c := range s.causes {
			sum.causes[c].merge(&s.causes[c])
		}
	}
	return sum
}

func (s *summary) merge(o *summary) {
	s.calls += o.calls
	s.nanos += o.nanos
	s.covered += o.covered
	if o.longest.nanos > s.longest.nanos {
		s.longest = o.longest
	}
	for who, nanos := range o.blamed {
		s.blame(who, nanos)
	}
}

// Delays returns the causes that clients have noticed in the window, or are waiting for now.
func (l *Ledger) Delays() (delays []Delay) {
	sum := l.recent.sum(l.now())
	var all [Causes]Delay
	for c := range Causes {
		all[c] = l.delay(c, l, &sum)
	}

	// A command that keeps the node from reading its replicas' confirmations is not their fault.
	if d := all[Replica]; d.noticeable() {
		if own := l.delay(Lock, l.Replication, &sum); 2*own.Covered >= d.Covered {
			all[Replica] = Delay{}
			if !all[Lock].noticeable() {
				d.Cause, d.By, d.Slot, d.Holder = Lock, own.By, own.Slot, own.Holder
				all[Lock] = d
			}
		}
	}

	cpu := sum.cpu()
	if load := l.load.Load(); load != nil {
		all[Replica].Load, cpu.Load = *load, *load
	}
	if cpu.noticeable() {
		delays = append(delays, cpu)
	}
	return append(delays, slices.DeleteFunc(all[:], cpu.hides)...)
}

// ReplicationDelays is Delays for the waits of Ledger.Replication.
func (l *Ledger) ReplicationDelays() (delays []Delay) {
	sum := l.recent.sum(l.now())
	for c := range Causes {
		delays = append(delays, l.delay(c, l.Replication, &sum))
	}
	return slices.DeleteFunc(delays, sum.cpu().hides)
}

// delay describes the long waits for a cause in a ledger, which is l or l.Replication. sum is the window of l.
func (l *Ledger) delay(c Cause, in *Ledger, sum *second) Delay {
	s := sum.causes[c]
	if in != l {
		s = in.recent.sum(l.now()).causes[c]
	}

	d := s.delay(c)
	if c == Lock {
		d.Slot, d.Holder = s.longest.slot, holderOf(&s.longest, sum.holders)
		// On a busy machine, even one of the quick commands of a hot key is stopped for long now and then.
		if d.Slot != AnySlot && 2*d.Holder.Ran < d.Longest && 2*time.Duration(sum.held) < d.Covered {
			d.Holder = Holder{}
		}
	}
	if clients, age := in.present(c); age >= veryLong && (!d.noticeable() || age > 2*d.Longest) {
		d = Delay{Cause: c, Waiting: clients, Mean: age, Longest: age, Covered: min(age, Window), By: d.By, Slot: AnySlot}
		if c == Lock {
			l.nameRunning(&d)
		}
	}
	return d
}

func (s *summary) delay(c Cause) Delay {
	d := Delay{Cause: c, Calls: s.calls, Longest: time.Duration(s.longest.nanos), Covered: min(time.Duration(s.covered), Window), Slot: AnySlot}
	d.Mean = time.Duration(s.nanos / max(s.calls, 1))
	most, total := int64(0), int64(0)
	for who, nanos := range s.blamed {
		total += nanos
		leads := nanos > most || (nanos == most && who.Name < d.By.Name)
		if leads && who != (Culprit{}) {
			d.By, most = who, nanos
		}
	}
	if c == Replica && most < total/100*trailingPercent {
		d.By = Culprit{}
	}
	return d
}

// cpu describes the time in which the node did not run. A quota stops it for less than a timer's interval, so the
// stalls may miss that.
func (s *second) cpu() Delay {
	d, throttled := s.causes[CPU].delay(CPU), min(time.Duration(s.throttled), Window)
	if s.throttles > 0 && 2*throttled >= d.Covered {
		d.By.Name, d.Calls, d.Mean = Quota, s.throttles, time.Duration(s.throttled/s.throttles)
		d.Covered, d.Longest = max(d.Covered, throttled), max(d.Longest, d.Mean)
	}
	return d
}

func (d Delay) noticeable() bool { return d.Longest >= veryLong || d.Covered >= lasting }

// hides reports whether another delay is too small to report, by itself or beside d, which is that of the CPU.
func (d Delay) hides(other Delay) bool {
	return !other.noticeable() || (d.noticeable() && d.explains(other))
}

// explains reports whether a lack of CPU time accounts for another delay: every wait goes on while the node stands still.
func (d Delay) explains(other Delay) bool {
	return other.Covered <= 2*d.Covered && other.Mean <= max(2*d.Longest, veryLong)
}

// holderOf returns the command that has run for the greatest part of a wait, under locks that may be the awaited ones.
func holderOf(wait *entry, holders []Holder) (found Holder) {
	most := int64(0)
	for _, h := range holders {
		if h.Slot != AnySlot && wait.slot != AnySlot && store.StripeOf(uint16(h.Slot)) != store.StripeOf(uint16(wait.slot)) {
			continue
		}
		if overlap := min(h.end, wait.end) - max(h.end-int64(h.Ran), wait.end-wait.longest); overlap > most {
			found, most = h, overlap
		}
	}
	found.end = 0
	return found
}
