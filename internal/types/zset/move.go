package zset

import (
	"bytes"
	"math"
	"slices"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/collection"
)

func moveSpecs() []*command.Spec {
	const (
		cost  = "O(M*log(N)), N being the number of members of the larger set, M the number of those moved."
		flags = command.Write | command.DenyOOM
	)
	keys := []command.KeySpec{command.KeyAt(1, command.RW|command.Access|command.Delete), command.KeyAt(2, command.RW|command.Update)}
	return []*command.Spec{
		{Name: "zmove", Group: zsetGroup, Since: "8.12.0", Arity: -4, Complexity: cost,
			Summary: "Moves the lowest or highest members of a sorted set, or a range of scores, to another sorted set.",
			Syntax:  "source destination <selection: MIN | MAX | BYSCORE {score-range: score-min:double score-max:double}> [COUNT count]",
			Flags:   flags, Keys: keys, Run: zmove},
		{Name: "bzmove", Group: zsetGroup, Since: "8.12.0", Arity: -5, TimeoutArg: 4, Complexity: cost,
			Summary: "Moves the lowest or highest members of a sorted set to another sorted set; blocks until one is available.",
			Syntax:  "source destination <where: MIN | MAX> timeout:double [COUNT count]",
			Flags:   flags | command.Blocking, Keys: keys, Run: zmove},
		{Name: "zmovemember", Group: zsetGroup, Since: "8.12.0", Arity: -6, Complexity: cost,
			Summary: "Moves the named members of a sorted set to another sorted set.",
			Syntax:  "source destination [condition: NX | XX] MEMBERS {members: num-members:integer member...}",
			Flags:   flags, Keys: keys, Run: zmovemember},
	}
}

// rangeMove holds the arguments of ZMOVE or BZMOVE.
type rangeMove struct {
	span      zspan
	highest   bool // take members from the upper end of span
	count     int64
	event     string // of the source
	blocks    bool
	timeoutMs int64
}

// parse reads the arguments. If it returns false, it has replied with an error.
func (m *rangeMove) parse(c *command.Ctx) bool {
	*m = rangeMove{span: zspan{form: zbyRank, stop: -1}, count: 1, blocks: c.Spec.Flags&command.Blocking != 0}
	a, ok := c.ArgsFrom(3), true
	switch {
	case a.Is("min"):
		m.event = "zpopmin"
	case a.Is("max"):
		m.event, m.highest = "zpopmax", true
	case !m.blocks && a.Left() > 2 && a.Is("byscore"):
		m.event, m.count = "zrem", math.MaxInt64
		m.span, ok = parseSpan(c, zbyScore, a.Next(), a.Next())
	default:
		c.Error(command.ErrSyntax)
		return false
	}
	if m.blocks {
		m.timeoutMs, ok = collection.BlockTimeout(c, a.Pos())
		a.Next()
	}
	if !ok {
		return false
	}

	switch {
	case a.Left() == 2 && a.Is("count"):
		m.count = positive(a, "ERR count should be greater than 0")
	case a.More():
		a.Syntax()
	}
	return a.Done()
}

// positive reads a number above 0.
func positive(a *command.Args, errText string) int64 {
	n := a.IntOr(errText)
	if n < 1 {
		a.Fail(errText)
	}
	return n
}

func zmove(c *command.Ctx) {
	var m rangeMove
	if !m.parse(c) {
		return
	}

	src, dst := c.Obj(0), c.Obj(1)
	c.FindWrite(1, src)
	switch {
	case !c.Retry && !c.Typed(src, TypeID):
	case bytes.Equal(c.Arg(1), c.Arg(2)):
		c.NullArray()
	case !src.Exists() || src.Type() != TypeID:
		blocked := m.blocks && c.Block(m.timeoutMs, true, 1)
		if !blocked {
			c.NullArray()
		}
	case writeZSet(c, 2, dst):
		m.move(c, src, dst)
	}
}

func (m *rangeMove) move(c *command.Ctx, src, dst *store.Obj) {
	first, inSpan := m.span.in(src)
	n := int(min(m.count, int64(inSpan)))
	start := first
	if m.highest {
		first, start = first+inSpan-n, first+inSpan-1
	}
	if !c.FitsScratch(int64(n) * command.ElementBytes) {
		return
	}

	moved := zsetResult{entries: make([]zentry, 0, n)}
	for z := zsetAt(src, start, m.highest); len(moved.entries) < n; z.next() {
		moved.add(z.member(), z.score())
	}
	moved.move(c, src, dst, m.event, func() { zsetCut(src, first, n) })
}

func zmovemember(c *command.Ctx) {
	var members [][]byte
	condition := 0
	a := c.ArgsFrom(3)
	for a.More() {
		switch {
		case condition&zaddNX == 0 && a.Is("nx"):
			condition |= zaddNX
		case condition&zaddXX == 0 && a.Is("xx"):
			condition |= zaddXX
		case members == nil && a.Is("members"):
			members = countedMembers(c, a)
		default:
			a.Syntax()
		}
	}
	if members == nil {
		a.Fail("ERR Mandatory argument MEMBERS is missing")
	}
	if condition == zaddNX|zaddXX {
		a.Fail("ERR XX and NX options at the same time are not compatible")
	}

	src, dst := c.Obj(0), c.Obj(1)
	switch {
	case !a.Done() || !writeZSet(c, 1, src):
	case !src.Exists() || bytes.Equal(c.Arg(1), c.Arg(2)):
		c.NullArray()
	case writeZSet(c, 2, dst):
		moveMembers(c, src, dst, members, condition)
	}
}

// countedMembers reads a number and that many members. It returns nil if the number is wrong.
func countedMembers(c *command.Ctx, a *command.Args) [][]byte {
	n := positive(a, "ERR Number of members must be a positive integer")
	if n < 1 || n > int64(a.Left()) {
		a.Fail("ERR The `num-members` parameter must match the number of arguments")
		return nil
	}

	members := c.Argv[a.Pos():][:n]
	for range n {
		a.Next()
	}
	return members
}

// moveMembers moves those of members that src has and that meet the condition: zaddNX, zaddXX or 0.
func moveMembers(c *command.Ctx, src, dst *store.Obj, members [][]byte, condition int) {
	var moved zsetResult
	seen := map[string]bool{}
	for _, member := range members {
		score, inSource := zsetScore(src, member)
		if !inSource || seen[string(member)] {
			continue
		}
		seen[string(member)] = true

		inDestination := false
		if condition != 0 && dst.Exists() {
			_, inDestination = zsetScore(dst, member)
		}
		if inDestination == (condition == zaddXX) {
			moved.add(ds.Elem{Str: member}, score)
		}
	}

	moved.move(c, src, dst, "zrem", func() {
		for _, e := range moved.entries {
			zsetRemove(src, e.member)
		}
	})
}

// move adds the entries to dst and replies with them. Then it calls remove, which takes them out of src;
// until then they may be views of src.
func (r *zsetResult) move(c *command.Ctx, src, dst *store.Obj, event string, remove func()) {
	n := len(r.entries)
	if n == 0 {
		c.NullArray()
		return
	}

	need := r.treeBytes()
	fits := c.FitsScratch(need) && c.Claim(need)
	if !fits {
		return
	}
	defer c.Unclaim(need)

	if !dst.Exists() {
		zsetCreate(c, 2, dst, n, r.longest)
	}
	dstChanged := false
	c.Array(n)
	for _, e := range r.entries {
		added, updated := zsetPut(c.Limits(), dst, e.member, e.score)
		dstChanged = dstChanged || added || updated
		zsetReplyMember(c, ds.Elem{Str: e.member}, e.score, true, true)
	}
	r.propagateMove(c)

	remove()
	zsetRemoved(c, 1, src, event, n)
	if dstChanged {
		c.Changed(2, "zadd")
	}
}

// propagateMove logs ZREM and ZADD, which servers before Redis 8.12 know too.
func (r *zsetResult) propagateMove(c *command.Ctx) {
	c.NoPropagate()
	if !c.LogOn {
		return
	}

	for batch := range slices.Chunk(r.entries, zaddBatch) {
		members := make([][]byte, len(batch))
		for i, e := range batch {
			members[i] = e.member
		}
		c.PropagateWith(members, []byte("ZREM"), c.Arg(1))
	}
	for _, zadd := range r.zadds(c, 2) {
		c.Propagate(zadd...)
	}
}
