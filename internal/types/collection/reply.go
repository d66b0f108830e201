// Package collection has what the commands of several value types share: replies of elements,
// the options of HSCAN, SSCAN and ZSCAN, the choice of random elements, popping from the first
// of several keys, and parts of layouts that more than one type uses. It knows no type.
package collection

import (
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
)

// ReplyElem replies with an element's text.
func ReplyElem(c *command.Ctx, e ds.Elem) {
	if e.IsInt {
		c.BulkInt(e.Int)
	} else {
		c.Bulk(e.Str)
	}
}

// AppendElem appends an element's text as a bulk string.
func AppendElem(buf []byte, e ds.Elem) []byte {
	if e.IsInt {
		return resp.AppendBulkInt(buf, e.Int)
	}
	return resp.AppendBulk(buf, e.Str)
}

// ReplyRun replies with up to n elements of a listpack from off on, and returns how
// many there were.
func ReplyRun(c *command.Ctx, p ds.LP, off, n int) int {
	buf := c.Buf
	i := 0
	for end := p.End(); i < n && off < end; i++ {
		if from, to := p.ShortText(off); to != 0 {
			buf, off = resp.AppendBulk(buf, p[from:to]), to+1
		} else {
			buf, off = AppendElem(buf, p.Get(off)), p.After(off)
		}
	}
	c.Buf = buf
	return i
}

// ClampRange converts a range as commands give it, inclusive and with negative numbers
// counting from the end, to the index of the first element and the number of elements that
// exist, in a list of n.
func ClampRange(start, stop int64, n int) (first, count int) {
	l := int64(n)
	if start < 0 {
		start = max(start+l, 0)
	}
	if stop < 0 {
		stop += l
	}
	stop = min(stop, l-1)
	if start > stop || start >= l {
		return 0, 0
	}
	return int(start), int(stop - start + 1)
}
