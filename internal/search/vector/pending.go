package vector

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/skeindb/skein/internal/types/hnsw"
)

// Linking a vector into the graph, and repairing the graph around a deleted one, cost far more than storing it. So both
// can be put off. A parked vector is stored but not linked, and only a scan finds it. A dead one has no owner, and
// searches pass through it.

// A node's payload is its owner, and 1 plus its position in Set.parked or 0.
const payloadBytes, positionAt = 8, 4

func (s *Set) position(id hnsw.ID) int {
	return int(binary.LittleEndian.Uint32(s.Graph.Payload(id)[positionAt:])) - 1
}

func (s *Set) setPosition(id hnsw.ID, i int) {
	binary.LittleEndian.PutUint32(s.Graph.Payload(id)[positionAt:], uint32(i+1))
}

func (s *Set) isParked(id hnsw.ID) bool { return s.position(id) >= 0 }

// Pending returns the numbers of parked and dead vectors.
func (s *Set) Pending() (parked, dead int) { return len(s.parked), len(s.dead) }

// Park adds a vector from Check to an HNSW set, without an owner. Its sketch stays empty until it is linked.
func (s *Set) Park(v hnsw.Vector) hnsw.ID {
	var payload [payloadBytes]byte
	s.scratch = append(append(s.scratch[:0], make([]byte, s.sketchBytes)...), v.Data...)
	v.Data = s.scratch
	id := s.Graph.Park(v, payload[:])
	s.setPosition(id, len(s.parked))
	s.parked = append(s.parked, id)
	return id
}

func (s *Set) unpark(id hnsw.ID) {
	i, last := s.position(id), s.parked[len(s.parked)-1]
	s.setPosition(last, i)
	s.setPosition(id, -1)
	if s.parked[i], s.parked = last, s.parked[:len(s.parked)-1]; len(s.parked) == 0 {
		s.parked = nil
	}
}

// Delete removes a vector.
func (s *Set) Delete(id hnsw.ID) {
	switch {
	case !s.HNSW:
		s.Graph.Drop(id)
	case s.isParked(id):
		s.unpark(id)
		s.Graph.DropParked(id)
	default:
		s.SetOwner(id, 0)
		s.dead = append(s.dead, id)
	}
}

// Repair frees a dead vector, if there is one.
func (s *Set) Repair() {
	if last := len(s.dead) - 1; last >= 0 {
		s.Graph.Delete(s.dead[last])
		if s.dead, s.removals = s.dead[:last], s.removals+1; last == 0 {
			s.dead = nil
		}
	}
}

// A Link is a parked vector on its way into the graph.
type Link struct {
	id       hnsw.ID
	vector   hnsw.Vector // a copy
	level    int
	removals int
	place    hnsw.Place
}

// NextLinks chooses at most n vectors to be linked at the same time. They do not see each other, so they must be
// few beside the graph.
func (s *Set) NextLinks(n int) []Link {
	links := make([]Link, min(n, len(s.parked), 1+int(s.Graph.Count)/32))
	for i := range links {
		l := &links[i]
		l.id, l.level = s.parked[len(s.parked)-1-i], s.nextLevel()
		l.vector = s.Graph.Vector(l.id)
		l.vector.Data = slices.Clone(l.vector.Data)
	}
	return links
}

// LocateLink only reads the graph.
func (s *Set) LocateLink(l *Link) {
	if s.sketchBytes > 0 {
		l.vector.Data = s.withSketch(l.vector.Data[s.sketchBytes:])
	}
	l.place, l.removals = s.Graph.Locate(l.vector, l.level, s.EFConstruction), s.removals
}

// FinishLink links a vector that has been located, unless it has been deleted or linked meanwhile.
func (s *Set) FinishLink(l *Link) {
	g := &s.Graph
	if int(l.id) >= g.Len() || !g.Has(l.id) || !s.isParked(l.id) || !bytes.HasSuffix(g.Vector(l.id).Data, l.vector.Data[s.sketchBytes:]) {
		return
	}
	if l.removals != s.removals || !l.place.Reaches(g) {
		s.LocateLink(l)
	}
	s.unpark(l.id)
	g.LinkParked(l.id, l.vector, &l.place)
}
