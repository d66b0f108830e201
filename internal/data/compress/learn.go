package compress

import (
	"math/rand/v2"

	"github.com/skeindb/skein/internal/data/mem"
)

// learner makes a database's dictionaries from a sample of its values, wherever those come from. The writers do
// this work themselves, a little at a time, so that learning keeps pace with a load however fast it runs.
//
// Each round fills a candidate dictionary, in one of two ways. Pieces of any values give what the data has in
// common, and must then win a trial on later values. Whole values give the templates of single kinds (kinds.go).
type learner struct {
	round
	recentValues, recentBytes int // of the samples, for their mean length
	databaseBytes             int // an estimate, without compression
	unsizedBytes              int // sampled since that estimate

	seen    *sightings // nil while the database is small
	seenRef mem.Ref
	doubt   int // further sightings that a kind needs, because dictionaries were made in vain
}

type round struct {
	phase         phase
	candidate     *dictionary // nil while waiting
	values, bytes int         // sampled in this phase, or since the last kind was added
	gainBytes     int         // what the collected kinds would have saved so far
	old, new      int         // the sizes of the trial's values without and with the candidate
}

type phase uint8

const (
	waiting phase = iota // until the database can pay for another dictionary
	collectingPieces
	comparing
	collectingKinds
)

const (
	// A database needs about so many bytes of values for a dictionary, and for a search for kinds.
	smallDatabase, largeDatabase = 320 << 10, 2 << 20

	pieceBytes = 4 << 10
	// A kind must have been seen so often before it is collected, and counts as seen at most so often.
	leastSightings, mostSightings = 2, 32

	// The lengths of the phases.
	collectingBytes         = 256 << 10
	trialBytes, trialValues = 48 << 10, 32

	// All values are sampled for at most so many bytes after a sign that there is something to learn.
	hurryBytes = 4 << 20
)

// picks decides whether to sample a value: one in 32, and up to one in 8 of the long ones. It picks at random,
// so that it follows no pattern of the writers.
func (c *Compressor) picks(text []byte) bool {
	return c.hurry.Load() > 0 || rand.IntN(256<<10) < min(max(2*len(text), 8<<10), 32<<10)
}

// hurryFor changes how many more bytes are sampled without a gap. The caller holds c.learning.
func (c *Compressor) hurryFor(bytes int) {
	c.hurry.Store(min(max(c.hurry.Load()+int64(bytes), 0), hurryBytes))
}

// learn uses a sampled value for the present round.
func (c *Compressor) learn(text []byte, keyHash uint64) {
	// A writer that went on without the lock could store megabytes plain while its holder has no processor.
	c.learning.Lock()
	defer c.learning.Unlock()
	if !c.set.Enabled() { // Reset may have run already
		return
	}

	l := &c.learner
	c.count(len(text))
	c.hurryFor(-len(text))
	if l.phase == waiting {
		c.beginRound(collectingPieces)
		return
	}

	b := NewBuffer()
	defer b.Release()
	chosen, start := c.choose(text, &b.sketch), text[:min(len(text), maxText)]
	var found finding
	if c.seeksKinds() {
		found = l.observe(start, keyHash, chosen, &b.sketch)
		c.hurryFor(32 * found.gainBytes) // so the work is in proportion to the gain
	}

	switch l.phase {
	case collectingPieces:
		c.collectPiece(pieceOf(text))
	case comparing:
		c.compare(text, chosen, b)
	case collectingKinds:
		c.collectKind(start, found)
	}
}

// count records the length of a sample, and now and then estimates the size of the database.
func (c *Compressor) count(length int) {
	l := &c.learner
	if l.recentValues == 1024 {
		l.recentValues, l.recentBytes = l.recentValues/2, l.recentBytes/2
	}
	l.recentValues, l.recentBytes = l.recentValues+1, l.recentBytes+length
	l.values, l.bytes = l.values+1, l.bytes+length

	l.unsizedBytes += length
	if l.unsizedBytes > min(max(l.databaseBytes/64, 8<<10), collectingBytes) { // counting the keys visits every slot
		l.databaseBytes, l.unsizedBytes = c.keys()*(l.recentBytes/l.recentValues), 0
	}
}

func (r *round) lasted(bytes, values int) bool { return r.bytes >= bytes && r.values >= values }

// seeksKinds reports whether the learner has its sightings, and allocates them once the database is large enough.
func (c *Compressor) seeksKinds() bool {
	l := &c.learner
	if l.seen == nil && l.databaseBytes >= largeDatabase {
		memory := c.set.alloc(&l.seenRef, sightingsBytes)
		if memory != nil {
			l.seen = (*sightings)(view[sighting](memory))
			c.hurryFor(hurryBytes)
		}
	}
	return l.seen != nil
}

// beginRound ends the present round. It begins another if the database can pay for a dictionary.
func (c *Compressor) beginRound(first phase) {
	c.endRound()
	size := c.learner.databaseBytes
	if size < smallDatabase || c.unpaidBytes() > min(size/4, maxUnpaidBytes) {
		return
	}

	if c.learner.seen == nil {
		first = collectingPieces
	}
	d := c.set.newCandidate(maxText)
	if d != nil {
		c.learner.round = round{phase: first, candidate: d}
	}
}

func (c *Compressor) endRound() {
	if d := c.learner.candidate; d != nil {
		c.set.retire(d)
	}
	c.learner.round = round{}
}

// forget frees the learner's memory. The caller holds c.learning.
func (c *Compressor) forget() {
	c.endRound()
	c.set.free(c.learner.seenRef)
	c.learner = learner{}
}

// pieceOf returns a random one of the equal pieces of a value.
func pieceOf(text []byte) []byte {
	pieces := (len(text) + pieceBytes - 1) / pieceBytes
	size := len(text) / pieces
	return text[rand.IntN(pieces)*size:][:size]
}

// collectPiece adds a piece to the candidate if enough of it has occurred before. That keeps random data out.
// Until the trial, the candidate's head holds the fingerprints of the anchors.
func (c *Compressor) collectPiece(piece []byte) {
	r, d := &c.learner.round, c.learner.candidate
	known, all := 0, 0
	eachAnchor(piece, func(anchor uint32) {
		place := &d.head[anchor>>(32-headBits)]
		if *place == uint16(anchor) {
			known++
		}
		*place = uint16(anchor)
		all++
	})
	if 8*known >= all {
		d.extend(piece[:min(len(piece), d.room())])
	}

	switch {
	case d.room() > 0 && !r.lasted(collectingBytes, trialValues):
	case len(d.text) < MinLen:
		c.beginRound(collectingKinds)
	default:
		d.fill()
		*r = round{phase: comparing, candidate: d}
	}
}

// compare adds a value to the trial, and ends that after enough of them. The candidate must save 5 %, and in the
// whole database more than its own memory.
func (c *Compressor) compare(text []byte, chosen *dictionary, b *Buffer) {
	r := &c.learner.round
	size := chosen.encode(b, text, search{step: quickStep})
	r.old += size
	if anchors := b.sketch.spread(text); r.candidate.anchors.count(anchors) > chosen.anchors.count(anchors) {
		size = r.candidate.encode(b, text, search{step: quickStep})
	}
	r.new += size

	first, values := len(c.active) == 0, trialValues
	if first { // a load of a few large values must not end without a dictionary
		values /= 4
	}
	if !r.lasted(trialBytes, values) {
		return
	}

	pays := first || (r.old-r.new)*c.keys()/r.values > dictionaryBytes+indexBytes
	if 20*r.new <= 19*r.old && pays {
		c.adoptCandidate(first || 10*r.new <= 9*r.old)
	}
	c.beginRound(collectingKinds)
}

// adoptCandidate makes a dictionary with the candidate's text. With revisit, the existing values are offered to it.
func (c *Compressor) adoptCandidate(revisit bool) {
	d := c.add(c.learner.candidate.text, c.set.maxPerDatabase)
	if d == nil {
		return
	}

	d.unpaid.Store(true)
	c.hurryFor(hurryBytes / 4)
	if revisit {
		c.askRevisit(AllValues)
	}
}
