package compress

import "slices"

// A kind is a set of values that are made from one template. A database may have hundreds, so that each is too
// rare to win a trial. The learner recognizes one directly: much of what a value's dictionary lacks has occurred
// under several other keys, and last in one single value. Long values share many words by chance, so
// for them the last two values must agree.

// sightings remembers anchors of about the last thousand samples.
type sightings [1 << 16]sighting

type sighting struct {
	keys        uint16 // a byte from the hash of each of the last two keys that had the anchor, the last one lowest
	fingerprint uint8
	count       uint8 // how often the key has changed, plus 1
}

const sightingsBytes = 4 << 16

// longSample is the length from which both of sighting.keys are compared.
const longSample = 2 << 10

// lowest returns the about 64 distinct anchors of a text that have the lowest hashes. Similar texts have the
// same ones, wherever in them they are.
func (k *sketch) lowest(text []byte) []uint32 {
	limit := anchorLimit / uint64(max(len(text), 512)) * 512

	n := 0
	for i := 0; i+8 <= len(text) && n < len(k); i++ {
		if h := wordHash(text, i); h < limit {
			k[n] = anchorBits(h)
			n++
		}
	}
	slices.Sort(k[:n])
	return slices.Compact(k[:n])
}

// finding is what a sample says about its kind. It is zero unless the kind needs a dictionary.
type finding struct {
	gainBytes int  // about what the sample would save with one
	sightings int  // about how many samples would have saved as much
	wanted    bool // the candidate lacks a part of the sample that recurs
}

// observe records a sample, for which the dictionary chosen is the best so far.
func (l *learner) observe(text []byte, keyHash uint64, chosen *dictionary, k *sketch) finding {
	anchors, key := k.lowest(text), uint8(keyHash)
	compared := uint16(0xff)
	if len(text) >= longSample {
		compared = 0xffff
	}

	earlierKeys := make([]uint16, 0, len(k))
	missing, uncollected, recurring, counts := 0, 0, 0, 0
	for _, anchor := range anchors {
		if chosen.anchors.has(anchor) {
			continue
		}
		missing++

		s := &l.seen[anchor>>16]
		if s.fingerprint != uint8(anchor) || s.count == 0 {
			*s = sighting{uint16(key), uint8(anchor), 1}
		} else if uint8(s.keys) != key {
			if int(s.count) >= leastSightings+l.doubt {
				earlierKeys = append(earlierKeys, s.keys&compared)
				counts += min(int(s.count)+1, mostSightings)
			}
			s.keys, s.count = s.keys<<8|uint16(key), min(s.count, 254)+1
		}

		if !l.candidate.anchors.has(anchor) {
			uncollected++
			if s.count > 1 {
				recurring++
			}
		}
	}

	shared := mostEqual(earlierKeys)
	if shared < 3 || 4*shared < missing || 2*shared <= len(earlierKeys) {
		return finding{}
	}
	return finding{gainBytes: len(text) * shared / len(anchors), sightings: counts / len(earlierKeys), wanted: recurring >= max(2, uncollected/8, shared/6)}
}

// mostEqual returns how often the most frequent of some keys occurs. It sorts them.
func mostEqual(keys []uint16) (most int) {
	slices.Sort(keys)
	for i, key := range keys {
		if keys[i-most] == key {
			most++
		}
	}
	return most
}

// collectKind adds a whole value to the candidate if its kind needs that, and ends the round when no more kinds
// come or fit. The caller holds c.learning.
func (c *Compressor) collectKind(text []byte, found finding) {
	r := &c.learner.round
	full := found.wanted && len(text) > r.candidate.room()
	switch {
	case found.wanted && !full:
		r.addKind(text, found)
		return
	case !found.wanted:
		r.gainBytes += found.gainBytes
	}

	// The more dictionaries there are, the longer a candidate waits for further kinds, if several would fit.
	proven, patience := r.proven(), trialBytes*(1+len(c.active)/4)
	if r.candidate.room() < 2*len(text) {
		patience = trialBytes
	}

	switch {
	case full:
		if proven {
			c.adoptCandidate(true)
		}
		c.beginRound(collectingKinds)
		if r.candidate != nil {
			r.addKind(text, found)
		}
	case proven && (r.lasted(min(patience, hurryBytes/4), 4) || r.gainBytes > hurryBytes):
		c.adoptCandidate(true)
		c.beginRound(collectingKinds)
	case r.lasted(collectingBytes+64*r.gainBytes, trialValues):
		c.beginRound(collectingPieces)
	}
}

// proven reports whether the collected kinds are worth a dictionary.
func (r *round) proven() bool { return r.gainBytes >= dictionaryBytes }

func (r *round) addKind(text []byte, found finding) {
	r.candidate.extend(text)
	r.gainBytes += found.sightings * found.gainBytes
	r.values, r.bytes = 0, 0
}
