package list

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/collection"
)

func moveManySpecs() []*command.Spec {
	const (
		ends    = "source destination <wherefrom: LEFT | RIGHT> <whereto: LEFT | RIGHT> "
		howMany = "[how-many: <selector: COUNT count | EXACTLY exactly:integer> <ordering: OBO | BULK>]"
		cost    = "O(N), N being the number of elements moved."
	)
	keys := []command.KeySpec{command.KeyAt(1, command.RW|command.Access|command.Delete), command.KeyAt(2, command.RW|command.Insert)}
	return []*command.Spec{
		{Name: "lmovem", Group: listGroup, Since: "8.10.0", Arity: -5, Complexity: cost, Syntax: ends + howMany,
			Summary: "Moves elements from an end of a list to an end of a list and returns them.",
			Flags:   command.Write | command.DenyOOM, Keys: keys, Run: lmovem},
		{Name: "blmovem", Group: listGroup, Since: "8.10.0", Arity: -6, TimeoutArg: 5, Complexity: cost, Syntax: ends + "timeout:double " + howMany,
			Summary: "Moves elements from an end of a list to an end of a list and returns them; blocks until enough are available.",
			Flags:   command.Write | command.DenyOOM | command.Blocking, Keys: keys, Run: lmovem},
	}
}

// batchMove is the arguments of LMOVEM or BLMOVEM.
type batchMove struct {
	fromHead, toHead bool
	least, most      int64
	oneByOne, blocks bool
	timeoutMs        int64
}

func (m *batchMove) parse(c *command.Ctx) (ok bool) {
	*m = batchMove{least: 1, most: 1, blocks: c.Spec.Flags&command.Blocking != 0}
	if m.fromHead, ok = sideArg(c, 3); ok {
		m.toHead, ok = sideArg(c, 4)
	}
	if ok && m.blocks {
		m.timeoutMs, ok = collection.BlockTimeout(c, 5)
	}
	a := c.ArgsFrom(-c.Spec.Arity)
	if !ok || !a.More() {
		return ok
	}
	const errCount = "ERR count should be greater than 0"
	exactly := a.Is("exactly")
	if !exactly && !a.Is("count") || a.Left() != 2 {
		a.Syntax()
	} else if m.most = a.IntOr(errCount); m.most < 1 {
		a.Fail(errCount)
	} else if m.oneByOne = a.Is("obo"); !m.oneByOne && !a.Is("bulk") {
		a.Syntax()
	}
	if exactly {
		m.least = m.most
	}
	return a.Done()
}

func lmovem(c *command.Ctx) {
	var m batchMove
	if !m.parse(c) {
		return
	}
	src, dst := c.Obj(0), c.Obj(1)
	if c.FindWrite(1, src); !c.Retry && !c.Typed(src, TypeID) {
		return
	}
	switch {
	case !src.Exists() || src.Type() != TypeID || int64(listLen(src)) < m.least:
		if !m.blocks || !c.Block(m.timeoutMs, true, 1) {
			c.NullArray()
		}
	case bytes.Equal(c.Arg(1), c.Arg(2)):
		m.move(c, src, src)
	case writeList(c, 2, dst):
		m.move(c, src, dst)
	}
}

func (m *batchMove) move(c *command.Ctx, src, dst *store.Obj) {
	n := int(min(m.most, int64(listLen(src))))
	size := 0
	for l, i := listAt(src, endIndex(m.fromHead), !m.fromHead), 0; i < n; i++ {
		size += l.elem().Len()
		l.next()
	}
	need := int64(size + n*command.ElementBytes)
	if !c.FitsScratch(need) || !c.Claim(need) {
		return
	}
	defer c.Unclaim(need)
	pushed, text := make([][]byte, n), make([]byte, 0, size)
	var digits [20]byte
	for l, i := listAt(src, endIndex(m.fromHead), !m.fromHead), 0; i < n; i++ {
		start := len(text)
		text = append(text, l.elem().Text(digits[:0])...)
		pushed[i] = text[start:]
		l.next()
	}
	if !m.oneByOne && m.fromHead == m.toHead {
		slices.Reverse(pushed)
	}
	m.propagate(c, pushed, src == dst && n == listLen(src))
	if listDrop(src, m.fromHead, n); !dst.Exists() {
		listCreate(c, 2, dst)
	}
	fill := c.Limits().ListSize
	listReserve(dst, fill, size, n)
	for _, e := range pushed {
		listPush(dst, m.toHead, e, fill)
	}
	listCompress(c, dst)
	c.Notify(2, pushEvent(m.toHead))
	listPopped(c, 1, src, m.fromHead, n)
	if c.Array(n); m.toHead { // the reply has the order of the destination
		slices.Reverse(pushed)
	}
	for _, e := range pushed {
		c.Bulk(e)
	}
}

// propagate logs a pop and a push, which servers before Redis 8.10 know too. If a whole list moves onto itself, the push
// comes first, so that the key keeps its expiry.
func (m *batchMove) propagate(c *command.Ctx, pushed [][]byte, ontoItself bool) {
	count, push := strconv.AppendInt(nil, int64(len(pushed)), 10), []byte("RPUSH")
	if m.toHead {
		push = []byte("LPUSH")
	}
	if !ontoItself {
		c.Propagate(popCommand(m.fromHead), c.Arg(1), count)
	}
	if c.PropagateWith(pushed, push, c.Arg(2)); ontoItself {
		c.Propagate(popCommand(!m.toHead), c.Arg(1), count)
	}
}
