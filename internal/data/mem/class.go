package mem

import "math/bits"

// Size classes: every 2 bytes from 8 to 128, every 8 up to 256, then 16 to each doubling,
// so that an allocation is at most 1/16 larger than asked. Every multiple of 64 up to 1024
// is a class, and every class above 1024 is a multiple of 64, so a request that is a
// multiple of 64 gets a class that is; likewise for 8, 16 and 32.
const (
	maxSmall   = 32 << 10
	minSize    = 8
	fineMax    = 256
	fineCount  = (128-minSize)/2 + 1 + 128/8
	perDouble  = 16
	numClasses = fineCount + perDouble*7 // 256..32768 is seven doublings
)

// A span has the fewest pages, at least minSpanPages, that leave at most 1/64 of it
// unused at its end. The minimum also makes (first page)/minSpanPages unique. It is small
// because each shard that serves a class may have a partly filled span of it.
const (
	minSpanPages = 8
	maxSpanPages = 64
)

var (
	classSize  = makeClassSizes()
	classShape = makeClassShapes()
	fineClass  = makeFineClasses() // by size
)

// shape is the layout of the spans of a class. The number of the object at an offset is
// offset*magic>>32, which is exact for offsets below maxSpanPages pages (a test tries
// all).
type shape struct {
	magic uint32
	pages uint16
	cap   uint16 // objects in a span
}

// classOf returns the smallest class of at least n bytes, 0 <= n <= maxSmall.
func classOf(n int) uint8 {
	if uint(n) <= fineMax {
		return fineClass[n]
	}
	// 256 << d < n <= 512 << d; the step there is 16 << d.
	d := uint(bits.Len(uint(n-1))) - 9
	return uint8(fineCount + d*perDouble + (uint(n-1)>>(4+d) - 16))
}

func makeClassSizes() (s [numClasses]uint32) {
	for i, size := 0, uint32(minSize); i < fineCount; i++ {
		s[i] = size
		if size += 2; size > 128 {
			size += 6
		}
	}
	for i := fineCount; i < numClasses; i++ {
		d, k := (i-fineCount)/perDouble, (i-fineCount)%perDouble
		s[i] = uint32(fineMax)<<d + uint32(k+1)<<(4+d)
	}
	return s
}

func makeFineClasses() (c [fineMax + 1]uint8) {
	sizes := makeClassSizes()
	for n, i := 0, uint8(0); n <= fineMax; n++ {
		if n > int(sizes[i]) {
			i++
		}
		c[n] = i
	}
	return c
}

func makeClassShapes() (s [numClasses]shape) {
	for i, size := range makeClassSizes() {
		best, bestWaste := minSpanPages, 1.0
		for p := minSpanPages; p <= maxSpanPages; p++ {
			b := p * pageSize
			waste := float64(b%int(size)) / float64(b)
			if waste < bestWaste {
				best, bestWaste = p, waste
			}
			if waste <= 1.0/64 {
				break
			}
		}
		s[i] = shape{
			magic: uint32((1<<32 + uint64(size) - 1) / uint64(size)),
			pages: uint16(best),
			cap:   uint16(best * pageSize / int(size)),
		}
	}
	return s
}
