package list

import (
	"strconv"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/collection"
)

// The commands that move elements between lists, take them from the first of several keys,
// or wait for them. A blocked command is run again when one of its keys has changed. If
// that key then holds something other than a list, it is skipped, since the client still
// waits for a list.

// sideArg reads LEFT or RIGHT.
func sideArg(c *command.Ctx, i int) (head, ok bool) {
	head = command.Word(c.Argv[i], "left")
	if !head && !command.Word(c.Argv[i], "right") {
		c.Error(command.ErrSyntax)
		return false, false
	}
	return head, true
}

func lmove(c *command.Ctx) {
	from, ok := sideArg(c, 3)
	if !ok {
		return
	}
	to, ok := sideArg(c, 4)
	if ok {
		listMove(c, from, to)
	}
}

func blmove(c *command.Ctx) {
	from, ok := sideArg(c, 3)
	if !ok {
		return
	}
	to, ok := sideArg(c, 4)
	if ok {
		listBlockingMove(c, from, to, 5)
	}
}

func brpoplpush(c *command.Ctx) { listBlockingMove(c, false, true, 3) }

// listMove moves an element from one end of the list in argument 1 to one end of the list
// in argument 2. from and to say which end; true is the head.
func listMove(c *command.Ctx, from, to bool) {
	src := c.Obj(0)
	if !writeList(c, 1, src) {
		return
	}
	if !src.Exists() {
		c.Null()
		return
	}
	listMoveFrom(c, src, from, to)
}

// listMoveFrom is listMove with a source that exists. It returns false after an error.
func listMoveFrom(c *command.Ctx, src *store.Obj, from, to bool) bool {
	fill := c.Limits().ListSize
	dst := src
	if string(c.Argv[1]) != string(c.Argv[2]) {
		dst = c.Obj(1)
		if !writeList(c, 2, dst) {
			return false
		}
	}
	l := listAt(src, endIndex(from), false)
	e := l.elem()
	n := e.Len()
	need := int64(n)
	if !c.Claim(need) {
		return false
	}
	defer c.Unclaim(need)
	c.Buf = collection.AppendElem(c.Buf, e)
	elem := c.Buf[len(c.Buf)-n-2:][:n] // the element as replied is also the copy to push
	listDrop(src, from, 1)
	if !dst.Exists() {
		listCreate(c, 2, dst)
	}
	listReserve(dst, fill, n, 1)
	listPush(dst, to, elem, fill)
	listCompress(c, dst)
	c.Notify(2, pushEvent(to))
	listPopped(c, 1, src, from, 1)
	return true
}

// listBlockingMove is listMove, but waits for an element in the source.
func listBlockingMove(c *command.Ctx, from, to bool, timeoutArg int) {
	ms, ok := collection.BlockTimeout(c, timeoutArg)
	if !ok {
		return
	}
	src := c.Obj(0)
	c.FindWrite(1, src)
	if c.Retry && src.Exists() && src.Type() != TypeID {
		*src = store.Obj{}
	}
	if !c.Typed(src, TypeID) {
		return
	}
	if !src.Exists() {
		if !c.Block(ms, true, 1) {
			c.Null()
		}
		return
	}
	if !listMoveFrom(c, src, from, to) {
		return
	}
	if timeoutArg == 3 {
		c.Propagate([]byte("RPOPLPUSH"), c.Argv[1], c.Argv[2])
	} else {
		c.Propagate([]byte("LMOVE"), c.Argv[1], c.Argv[2], c.Argv[3], c.Argv[4])
	}
}

// listMultiPop replies with the key in argument i and elements popped from its list.
func listMultiPop(c *command.Ctx, i int, o *store.Obj, p *collection.PopArgs) {
	n := int(min(p.Count, int64(listLen(o))))
	c.Array(2)
	c.Bulk(c.Argv[i])
	listReplyPopped(c, o, p.Low, n)
	listDrop(o, p.Low, n)
	listPopped(c, i, o, p.Low, n)
	c.Propagate(popCommand(p.Low), c.Argv[i], strconv.AppendInt(nil, int64(n), 10))
}

func popCommand(head bool) []byte {
	if head {
		return []byte("LPOP")
	}
	return []byte("RPOP")
}

func lmpop(c *command.Ctx)  { collection.MultiPop(c, TypeID, false, "left", "right", listMultiPop) }
func blmpop(c *command.Ctx) { collection.MultiPop(c, TypeID, true, "left", "right", listMultiPop) }

func listBlockingPop(c *command.Ctx, head bool) {
	last := len(c.Argv) - 1
	ms, ok := collection.BlockTimeout(c, last)
	if !ok {
		return
	}
	o := c.Obj(0)
	i, ok := collection.PopKey(c, o, TypeID, 1, last-1)
	if !ok {
		return
	}
	if i == 0 {
		if !c.Block(ms, true, collection.Positions(1, last-1)...) {
			c.NullArray()
		}
		return
	}
	c.Array(2)
	c.Bulk(c.Argv[i])
	l := listAt(o, endIndex(head), false)
	collection.ReplyElem(c, l.elem())
	listDrop(o, head, 1)
	listPopped(c, i, o, head, 1)
	c.Propagate(popCommand(head), c.Argv[i])
}
