package rounds

import (
	"time"
)

// Work is the time that commands take on one core, in nanoseconds. It is estimated from the recent past, since a round cannot stop halfway.

const (
	leastBacklog = int64(250 * time.Microsecond) // the work in the input from which rounds begin
	longBacklog  = int64(2 * time.Millisecond)   // and from which more probably follows
	leastRound   = int64(20 * time.Microsecond)  // less is not worth a round
	unknownCost  = int64(50 * time.Microsecond)  // of a command that has not been in a round yet

	roundTime  = int64(time.Millisecond)       // for which a round should keep its locks
	politeTime = int64(200 * time.Microsecond) // the same while clients read
	mostWork   = int64(100 * time.Millisecond) // up to which a round grows so that all cores get some of its costly commands

	// CallTime is how long after Scan the caller should begin no further round. It has other duties, such as acknowledgements.
	CallTime = int64(5 * time.Millisecond)
	scanTime = CallTime * 3 / 4
)

// pace knows what the commands of a stream cost.
type pace struct {
	costs     []int64 // the work of one call, by command.Spec.ID; never 0
	known     []bool
	workPerKB int64
	speedup   float64 // the work of the last round for each unit of its time
	polite    bool    // there are clients

	serialBytes, serialWork int64 // that workPerKB does not count yet

	spent Spent // by all members, in the last round
}

func newPace(specs int) pace {
	p := pace{costs: make([]int64, specs), known: make([]bool, specs), speedup: 1}
	for i := range p.costs {
		p.costs[i] = unknownCost
	}
	return p
}

func (p *pace) workOf(bytes int) int64  { return int64(bytes) * p.workPerKB >> 10 }
func (p *pace) bytesFor(work int64) int { return int(min(work<<10/max(p.workPerKB, 1), mostBytes)) }

// limit is the size of a round: it ends once it has both so many writes and so much work.
type limit struct {
	writes int
	work   int64
}

func (l limit) reached(writes int, work int64) bool {
	return work >= l.work && (writes >= l.writes || (l.work > 0 && work >= mostWork))
}

func (p *pace) limit() limit {
	cores := int(p.speedup + 0.9)
	if p.polite {
		return limit{writes: 2 * cores, work: int64(float64(politeTime) * p.speedup)}
	}
	return limit{writes: 2 * lanesPerCore * cores, work: int64(float64(roundTime) * p.speedup)}
}

// CallBytes returns how much input one core has lately applied in CallTime, or 0 if that is not known yet.
func (b *Backlog) CallBytes() int {
	if b.pace.workPerKB == 0 {
		return 0
	}
	return b.pace.bytesFor(CallTime)
}

// LearnSerial records that so many bytes have taken so long without a round.
func (b *Backlog) LearnSerial(bytes int, nanos int64) {
	const enoughBytes = 4 << 10 // a few cheap commands say little
	p := &b.pace
	if bytes == 0 {
		return
	}

	p.serialBytes, p.serialWork = p.serialBytes+int64(bytes), p.serialWork+nanos
	if p.serialBytes >= enoughBytes || p.serialWork >= leastBacklog {
		p.workPerKB = p.serialWork << 10 / p.serialBytes
		p.serialBytes, p.serialWork = 0, 0
	}
}

// Spent is the run time of the commands that one member has run in a round. The zero value is empty.
type Spent struct {
	byID []spending
	ids  []int // that have calls
}

type spending struct{ calls, nanos int64 }

// Add records a call of the command with a command.Spec.ID.
func (s *Spent) Add(id int, nanos int64) { s.add(id, spending{1, nanos}) }

func (s *Spent) add(id int, more spending) {
	if id >= len(s.byID) {
		s.byID = append(s.byID, make([]spending, id+1-len(s.byID))...)
	}
	sum := &s.byID[id]
	if sum.calls == 0 {
		s.ids = append(s.ids, id)
	}
	sum.calls, sum.nanos = sum.calls+more.calls, sum.nanos+more.nanos
}

// drain visits the commands that have calls, and empties s.
func (s *Spent) drain(visit func(id int, sum spending)) {
	for _, id := range s.ids {
		visit(id, s.byID[id])
		s.byID[id] = spending{}
	}
	s.ids = s.ids[:0]
}

// Collect takes over what a member has spent in Run, and empties that.
func (r *Round) Collect(s *Spent) { s.drain(r.b.pace.spent.add) }

// Learn follows Collect for all members. The lanes have been busy for so long together, and the round has kept its locks
// for the time held, of which Run took the time shared.
func (r *Round) Learn(busy, shared, held int64) {
	p := &r.b.pace
	work, inHandlers := busy+held-shared, int64(0)
	for _, id := range p.spent.ids {
		inHandlers += p.spent.byID[id].nanos
	}

	overhead := max(work-inHandlers, 0) / int64(r.writes)
	p.spent.drain(func(id int, sum spending) {
		cost := sum.nanos/sum.calls + overhead + 1
		if p.known[id] { // a command that was costly may soon be so again
			cost = max(cost, p.costs[id]*3/4)
		}
		p.costs[id], p.known[id] = cost, true
	})
	p.speedup = min(max(float64(work)/float64(held+1), 1), float64(r.b.o.Cores))
	p.workPerKB = work << 10 / int64(len(r.Text(r.From, r.To)))
}
