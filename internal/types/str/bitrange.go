package str

import (
	"math"
	"math/bits"

	"github.com/skeindb/skein/internal/base/bitvec"
	"github.com/skeindb/skein/internal/command"
)

// bitRange holds the arguments of BITRANGEINTARRAY.
type bitRange struct {
	start, end, limit int64
	inBits            bool
	flip              byte // 0xff if the clear bits are wanted
}

func (r *bitRange) parse(a *command.Args) bool {
	r.start, r.end, r.limit = a.Int(), a.Int(), math.MaxInt64
	for a.More() {
		switch {
		case a.Is("bit"):
			r.inBits = true
		case a.Is("byte"):
			r.inBits = false
		case a.Is("zeros"):
			r.flip = 0xff
		case a.Left() > 1 && a.Is("limit"):
			r.limit = a.Int()
			if r.limit < 0 {
				a.Fail("ERR LIMIT can't be negative")
			}
		default:
			a.Syntax()
		}
	}
	return a.Done()
}

// span returns the first and the last bit of the range in a value of n bytes.
func (r *bitRange) span(n int64) (first, last int64, ok bool) {
	if r.inBits {
		return span(r.start, r.end, 8*n)
	}
	first, last, ok = span(r.start, r.end, n)
	return 8 * first, 8*last + 7, ok
}

// each visits the wanted bits, byte by byte. With BYTE, the limit applies only between bytes.
func (r *bitRange) each(b []byte, visit func(offset int64) (more bool)) {
	first, last, ok := r.span(int64(len(b)))
	n := int64(0)
	for i := first >> 3; ok && i <= last>>3 && n < r.limit; i++ {
		if b[i] == r.flip {
			i += int64(bitvec.Run(b[i:last>>3+1], r.flip)) - 1
			continue
		}
		for rest := b[i] ^ r.flip; rest != 0 && (n < r.limit || !r.inBits); {
			bit := bits.LeadingZeros8(rest)
			rest &^= 0x80 >> bit
			offset := 8*i + int64(bit)
			if offset < first || offset > last {
				continue
			}
			n++
			if !visit(offset) {
				return
			}
		}
	}
}

func bitrangeintarray(c *command.Ctx) {
	var r bitRange
	o := c.Obj(0)
	if !r.parse(c.ArgsFrom(2)) || !findString(c, 1, o) {
		return
	}
	if !o.Exists() {
		c.Array(0)
		return
	}

	b, buf := o.Text()
	defer buf.Release()
	start, n := c.Defer(), 0
	r.each(b, func(offset int64) bool {
		c.Int(offset)
		n++
		return !c.TooLong
	})
	c.EndArray(start, n)
}
