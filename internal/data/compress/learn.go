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

	pieceBytes = 4 << 10 // the most that one value adds to a dictionary

	firstStride, maxStride = 4, 32

	// The lengths of the phases.
	sizingBytes             = 8 << 10
	maxCollectingBytes      = 1 << 20
	trialBytes, trialValues = 48 << 10, 32
)

// learn uses a sampled value for the present round. b is scratch memory.
func (c *Compressor) learn(text []byte, b *Buffer) {
	// A writer that went on without the lock could store megabytes plain while its holder has no processor.
	c.learning.Lock()
	defer c.learning.Unlock()
	if !c.set.Enabled() { // Reset may have run already
		return
	}
	r := &c.round
	r.values++
	switch r.phase {
	case sizing:
		r.bytes += len(text)
		if r.bytes >= sizingBytes {
			c.beginRound(c.keys() * (r.bytes / r.values))
		}
	case collecting:
		piece := pieceOf(text)
		r.bytes += len(piece)
		r.candidate.collect(piece)
		if r.candidate.room() == 0 || r.bytes >= maxCollectingBytes {
			c.beginTrial()
		}
	case comparing:
		r.bytes += len(text)
		r.old += c.current.encode(b, text, quick)
		r.new += r.candidate.encode(b, text, quick)
		if r.bytes >= trialBytes && r.values >= trialValues {
			c.judge()
		}
	}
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

// collect adds a piece to a candidate if enough of it has occurred before. That keeps random data out. Until the
// trial, head holds fingerprints of a sixteenth of all words, which are chosen by their content.
func (d *dictionary) collect(piece []byte) {
	chosen, known := 0, 0
	for i := 0; i+8 <= len(piece); i++ {
		h := load(piece, i) * multiplier
		if h>>60 != 0 {
			continue
		}
		place, fingerprint := &d.head[h>>(60-headBits)], uint16(h>>(60-headBits-16))
		chosen++
		if *place == fingerprint {
			known++
		}
		*place = fingerprint
	}
	if 8*known >= chosen {
		d.text = append(d.text, piece[:min(len(piece), d.room())]...)
	}
}

func (c *Compressor) beginTrial() {
	d := c.round.candidate
	if len(d.text) < MinLen {
		c.endRound()
		c.pace(maxStride)
		return
	}
	d.fill()
	c.round = round{phase: comparing, candidate: d}
}

// judge ends a trial. The candidate must save 5 %, since each retired dictionary takes memory too. If it is
// larger than the current one, any gain will do.
func (c *Compressor) judge() {
	r, stride := &c.round, 2*c.stride.Load()+1
	first := c.current == &c.set.empty
	outgrown := !first && cap(r.candidate.text) > cap(c.current.text)
	better := 20*r.new <= 19*r.old || outgrown && r.new < r.old
	if better && c.set.register(r.candidate, c) {
		c.use(r.candidate)
		r.candidate, stride = nil, firstStride
		if first || 5*r.new <= 4*r.old {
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

// pace sets the share of values that are sampled next. It falls with each round that changes nothing. It also
// falls with each dictionary, so that kinds of values which take turns come to share one.
func (c *Compressor) pace(stride uint32) {
	c.set.mu.Lock()
	defer c.set.mu.Unlock()
	c.stride.Store(max(min(stride, maxStride), 2*uint32(len(c.owned))))
}
