package nodesconf

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/cluster/model"
)

// appendShard writes an in-sync record as nodes.conf has it, without blanks:
//
//	shard:vote[:term:leader:number:settled:member/life[,member/life ...][:move ...]]
func appendShard(b []byte, c *model.ConfShard) []byte {
	num := func(before byte, n uint64) { b = strconv.AppendUint(append(b, before), n, 10) }
	b = append(b, c.Shard[:]...)
	num(':', c.Vote)
	s := c.Set
	if s == nil {
		return b
	}
	num(':', s.Term)
	b = append(append(b, ':'), s.Leader[:]...)
	num(':', s.Number)
	settled := uint64(0)
	if s.Settled {
		settled = 1
	}
	num(':', settled)
	for i, o := range s.Members {
		b = append(append(b, ":,"[min(i, 1)]), o.ID[:]...)
		num('/', o.Life)
	}
	for i := range s.Moves {
		b = appendMove(append(b, ':'), &s.Moves[i])
	}
	return b
}

func parseShard(text string) (c model.ConfShard, err error) {
	bad := fmt.Errorf("%q is not a valid in-sync set", text)
	f := strings.Split(text, ":")
	if len(f) != 2 && len(f) < 7 {
		return c, bad
	}
	var ok bool
	if c.Shard, ok = model.ParseID(f[0]); !ok {
		return c, bad
	}
	var numbers [6]uint64
	for i := range min(len(f), len(numbers)) {
		if i == 0 || i == 3 {
			continue
		}
		if numbers[i], err = confUint(f[i], math.MaxUint64); err != nil {
			return c, bad
		}
	}
	if c.Vote = numbers[1]; len(f) == 2 {
		return c, nil
	}
	s := &model.InSync{Shard: c.Shard, Term: numbers[2], Number: numbers[4], Settled: numbers[5] != 0}
	if s.Leader, ok = model.ParseID(f[3]); !ok {
		return c, bad
	}
	for word := range strings.SplitSeq(f[6], ",") {
		id, life, _ := strings.Cut(word, "/")
		o := model.Member{}
		if o.ID, ok = model.ParseID(id); !ok {
			return c, bad
		}
		if o.Life, err = confUint(life, math.MaxUint64); err != nil {
			return c, bad
		}
		s.Members = append(s.Members, o)
	}
	for _, word := range f[7:] {
		h, ok := parseMove(word)
		if !ok {
			return c, bad
		}
		s.Moves = append(s.Moves, h)
	}
	c.Set = s
	return c, nil
}

// appendMove writes a move as nodes.conf has it: id/other shard/stage/a-b,c-d ...
func appendMove(b []byte, h *model.SlotMove) []byte {
	b = append(append(append(b, h.ID[:]...), '/'), h.Other[:]...)
	b = strconv.AppendUint(append(b, '/'), uint64(h.Stage), 10)
	before := byte('/')
	for first, last := range h.Slots.Ranges() {
		b = strconv.AppendInt(append(b, before), int64(first), 10)
		b = strconv.AppendInt(append(b, '-'), int64(last), 10)
		before = ','
	}
	return b
}

func parseMove(text string) (h model.SlotMove, ok bool) {
	f := strings.Split(text, "/")
	if len(f) != 4 {
		return h, false
	}
	var other bool
	h.ID, ok = model.ParseID(f[0])
	h.Other, other = model.ParseID(f[1])
	stage, err := confUint(f[2], uint64(model.MoveAsked))
	if !ok || !other || err != nil {
		return h, false
	}
	h.Stage, h.Slots = model.MoveStage(stage), new(model.SlotSet)
	for word := range strings.SplitSeq(f[3], ",") {
		a, b, _ := strings.Cut(word, "-")
		first, err := confUint(a, model.SlotCount-1)
		last, err2 := confUint(b, model.SlotCount-1)
		if err != nil || err2 != nil || !h.AddRange(first, last) {
			return h, false
		}
	}
	return h, true
}
