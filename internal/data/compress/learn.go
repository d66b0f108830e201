package compress

import "math/rand/v2"

// A database learns in rounds, from a sample of the values that are written to it. A round fills a candidate
// dictionary, and then compresses later values with both the candidate and the current dictionary. The candidate
// wins if it is clearly better. The writers do this work themselves, a little at a time, so that learning keeps
// pace with a load however fast it runs.
type round struct {
	phase         phase
	values, bytes int  // sampled in this phase
	waited        bool // the database was too small at the last look
	extra         bool // the candidate is to be an extra dictionary
	halved        bool // and has halved a large value of the trial
	missed        int  // recurring anchors that only an extra candidate has
	candidate     *dictionary
	old, new      int // the sizes of the trial's values with each dictionary
}

type phase uint8

const (
	sizing     phase = iota // is the database large enough to pay for a dictionary?
	collecting              // fill the candidate
	comparing
)

const (
	// A database needs about this many bytes of values for a dictionary of each size.
	smallDatabase, smallDictionary = 256 << 10, 12 << 10
	largeDatabase, largeDictionary = 2 << 20, 48 << 10

	extraBytes = 3*largeDictionary + 2<<headBits + anchorSetBytes // an extra dictionary with its index
	pieceBytes = 4 << 10                                          // the most that one value adds to a dictionary

	firstStride, maxStride = 4, 32
	// Until so many rounds in a row have changed nothing, all transferred values are sampled.
	hurriedRounds = 6

	// The lengths of the phases.
	sizingBytes             = 8 << 10
	maxCollectingBytes      = 1 << 20
	trialBytes, trialValues = 48 << 10, 32
)

// learn uses a sampled value for the present round. b is scratch memory.
func (c *Compressor) learn(text []byte, from Source, b *Buffer) {
	// A writer that went on without the lock could store megabytes plain while its holder has no processor.
	c.learning.Lock()
	defer c.learning.Unlock()
	if !c.set.Enabled() { // Reset may have run already
		return
	}
	r := &c.round
	r.values++
	c.lengths.add(len(text))
	switch r.phase {
	case sizing:
		r.bytes += len(text)
		if r.bytes >= sizingBytes {
			c.beginRound(c.keys() * (r.bytes / r.values))
			r.extra = from == Transfer && c.losses.Load()%2 == 0 && cap(c.current.text) == largeDictionary
		}
	case collecting:
		if r.extra {
			if c.collectKind(text) {
				c.beginTrial()
			}
			return
		}
		piece := pieceOf(text)
		r.bytes += len(piece)
		r.candidate.collect(piece)
		if r.candidate.room() == 0 || r.bytes >= maxCollectingBytes {
			c.beginTrial()
		}
	case comparing:
		r.bytes += len(text)
		d, old := c.encode(b, text, quick)
		size := r.candidate.encode(b, text, quick)
		if r.extra || d != c.current { // that dictionary would stay
			size = min(size, old)
		}
		r.halved = r.extra && 2*size < old && old-size >= pieceBytes
		r.old, r.new = r.old+old, r.new+size
		if c.trialIsOver() {
			c.judge()
		}
	}
}

func (c *Compressor) trialIsOver() bool {
	r := &c.round
	switch {
	case r.extra:
		return r.halved || r.bytes >= c.lengths.survey()
	case c.current == &c.set.empty: // a load of a few large values must not end without a dictionary
		return r.bytes >= trialBytes && r.values >= trialValues/4
	}
	return r.bytes >= trialBytes && r.values >= trialValues
}

// beginRound makes a candidate that suits a database with about so many bytes.
func (c *Compressor) beginRound(bytes int) {
	waited := c.round.waited
	c.round = round{}
	switch {
	case bytes >= largeDatabase:
		c.round.candidate = c.set.newCandidate(largeDictionary)
	case bytes >= smallDatabase:
		c.round.candidate = c.set.newCandidate(smallDictionary)
	}
	if c.round.candidate == nil {
		c.pace(min(c.stride.Load()+1, 2*firstStride))
		c.round.waited = true
		return
	}
	c.round.phase = collecting
	if waited && c.current == &c.set.empty {
		c.pace(1) // the first dictionary gains the most
	}
}

// pieceOf returns a random one of the equal pieces of a value.
func pieceOf(text []byte) []byte {
	pieces := (len(text) + pieceBytes - 1) / pieceBytes
	size := len(text) / pieces
	return text[rand.IntN(pieces)*size:][:size]
}

// collect adds a piece to a candidate if enough of it has occurred before. That keeps random data out.
func (d *dictionary) collect(piece []byte) {
	if known, all := d.recurring(piece, nil); 8*known >= all {
		d.extend(piece[:min(len(piece), d.room())])
	}
}

// recurring returns how many anchors of a piece a candidate has seen before, and the number of all. Until the
// trial, head holds their fingerprints. except may be nil.
func (d *dictionary) recurring(piece []byte, except *anchorSet) (known, all int) {
	for i := 0; i+8 <= len(piece); i++ {
		h, is := anchor(piece, i)
		if !is {
			continue
		}
		place, fingerprint := &d.head[h>>(60-headBits)], uint16(h>>(60-headBits-16))
		all++
		if *place == fingerprint && (except == nil || except.count(anchorBit(h)) == 0) {
			known++
		}
		*place = fingerprint
	}
	return known, all
}

func (c *Compressor) beginTrial() {
	d := c.round.candidate
	c.losses.Add(1) // unless it wins
	if len(d.text) < MinLen {
		if !c.round.extra {
			c.pace(maxStride)
		}
		c.endRound()
		return
	}
	d.fill()
	c.round = round{phase: comparing, candidate: d, extra: c.round.extra}
}

// judge ends a trial. The candidate must save 5 %, since each retired dictionary takes memory too. If it is
// larger than the current one, any gain will do. An extra one must also save twice its own memory in the
// whole database, unless it wins with a single large value, of a kind that is one among many.
func (c *Compressor) judge() {
	r, stride := &c.round, 2*c.stride.Load()+1
	first := c.current == &c.set.empty
	outgrown := !first && cap(r.candidate.text) > cap(c.current.text)
	better := 20*r.new <= 19*r.old || outgrown && r.new < r.old
	if r.extra {
		better = r.halved || better && (r.old-r.new)*c.keys()/r.values >= 2*extraBytes
	}
	if better && c.set.register(r.candidate, c) {
		changed := 5*r.new <= 4*r.old
		switch {
		case r.extra:
			c.use(c.current, r.candidate)
		case changed && cap(c.current.text) == largeDictionary: // the earlier kind may come again
			c.use(r.candidate, c.current)
		default:
			c.use(r.candidate, nil)
		}
		r.candidate, stride = nil, firstStride
		if first || changed || r.extra {
			c.askRevisit()
		}
	}
	if cap(c.current.text) == smallDictionary { // so that a growing database soon gets a large one
		stride = min(stride, 2*firstStride)
	}
	c.endRound()
	c.pace(stride)
}

func (c *Compressor) endRound() {
	if d := c.round.candidate; d != nil {
		c.set.retire(d)
	}
	c.round = round{}
}

// pace sets the share of values that are sampled next. It falls with each round that changes nothing.
func (c *Compressor) pace(stride uint32) { c.stride.Store(min(stride, maxStride)) }
