package valuefile

import (
	"cmp"
	"fmt"
	"slices"
)

// Values may take two thirds of the file. An eighth is a reserve into which marked segments are emptied. So a file
// that has run out of other segments always has some with dead values, and room to empty them.

// Capacity returns how many bytes values may take in a file of some size.
func Capacity(size int64) int64 { return size / segmentBytes * segmentBytes / 3 * 2 }

func (f *File) reserve() int64 { return f.most.Load() / 8 }

// Size returns what SetSize has set.
func (f *File) Size() int64 { return f.most.Load() * segmentBytes }

// SetSize sets the size to which the file may grow: 0, or between MinSize and MaxSize. With 0 it takes no more values, and
// keeps those that it has. Any other size fails if they would not fit.
func (f *File) SetSize(size int64) error {
	need := max((f.live.Load()+f.tails.Load())/segmentBytes*3/2, f.inUse.Load()*8/7) + bufferCount
	need *= segmentBytes
	if size > 0 && size < need && size != f.Size() {
		return fmt.Errorf("the values that are on the disk need at least %d MB", need>>20)
	}
	f.most.Store(size / segmentBytes)
	signal(f.writer.surplus)
	return nil
}

// Room returns how many more bytes values may take. It may be slightly negative.
func (f *File) Room() int64 { return Capacity(f.Size()) - f.live.Load() - f.tails.Load() }

// takeSegment returns a segment without values. The caller holds f.mu.
func (f *File) takeSegment() (i int) {
	f.inUse.Add(1)
	if len(f.free) > 0 {
		return pop(&f.free)
	}
	f.taken.Add(1)
	if len(f.empty) > 0 {
		return pop(&f.empty)
	}

	if f.top%groupSegments == 0 {
		f.groups[f.top/groupSegments].Store(new([groupSegments]segment))
	}
	f.top++
	return f.top - 1
}

func pop(list *[]int) int {
	last := len(*list) - 1
	i := (*list)[last]
	*list = (*list)[:last]
	return i
}

// Free deletes a value, without I/O.
func (f *File) Free(p Place) {
	f.values.Add(-1)
	f.live.Add(-int64(p.size()))
	f.release(p.segment(), p.size())
}

func (f *File) release(i, bytes int) {
	s := f.segment(i)
	switch left := s.live.Add(-int32(bytes)); {
	case left < 0:
		panic(fmt.Sprintf("valuefile: a value of segment %d was freed twice", i))
	case left > 0:
		return
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	f.tails.Add(-int64(s.tail))
	f.inUse.Add(-1)
	f.free = append(f.free, i)
	if len(f.free) > f.keptFree() {
		signal(f.writer.surplus)
	}
}

// keptFree returns how many free segments keep their space, because churn will soon need them again.
func (f *File) keptFree() int {
	inUse := f.inUse.Load()
	return int(max(min(inUse/8, f.most.Load()-inUse), 0))
}

// discardOne gives the space of a free segment back if there are more than keep, and reports whether it has.
func (f *File) discardOne(keep int) bool {
	f.mu.Lock()
	if len(f.free) <= keep {
		f.mu.Unlock()
		return false
	}
	i := pop(&f.free)
	f.mu.Unlock()

	err := f.opt.Disk.Discard(int64(i)*segmentBytes, segmentBytes)

	f.mu.Lock()
	defer f.mu.Unlock()
	if err != nil { // not every file system can
		f.free = append(f.free, i)
		return false
	}
	f.empty = append(f.empty, i)
	f.taken.Add(-1)
	return true
}

// Cramped reports whether Append is about to run out of segments.
func (f *File) Cramped() bool { return f.inUse.Load() >= f.most.Load()-f.reserve()*3/2 }

// Mark chooses the segments to empty next, and reports whether they are worth a walk over all keys. One goroutine may call it.
//
// It chooses those that are half dead, so the file takes at most about twice its values. A cramped file cannot wait for that.
func (f *File) Mark() bool {
	inUse := f.inUse.Load()
	leastDead, leastGain := int32(segmentBytes/2), max(inUse/16, 2)*segmentBytes
	dead := (inUse-bufferCount)*segmentBytes - f.live.Load() - f.tails.Load()
	switch {
	case f.Failing() || dead < segmentBytes:
		return false
	case f.Cramped():
		leastDead, leastGain = segmentBytes/8, 1
	case dead < inUse*segmentBytes/3:
		return false
	}

	// Long values may need twice their size, because of the tails of segments.
	budget := min(f.most.Load()-inUse, f.reserve()) * segmentBytes / 2
	sparse, gain := f.sparse(leastDead), int64(0)
	for i, s := range sparse {
		budget -= int64(s.live)
		if budget < 0 {
			sparse = sparse[:i]
			break
		}
		gain += int64(s.dead)
	}
	if gain < leastGain {
		return false
	}

	for _, s := range sparse {
		f.segment(s.number).marked.Store(true)
	}
	return true
}

type sparseSegment struct {
	number     int
	live, dead int32
}

// sparse returns the written segments with at least so many dead bytes, the emptiest first. It clears all marks.
func (f *File) sparse(leastDead int32) (found []sparseSegment) {
	for first, top := 0, 1; first < top; first += groupSegments {
		f.mu.Lock()
		top = f.top
		for i := first; i < min(first+groupSegments, top); i++ {
			s := f.segment(i)
			s.marked.Store(false)
			live := s.live.Load()
			if dead := segmentBytes - s.tail - live; live > 0 && s.buffer.Load() == 0 && dead >= leastDead {
				found = append(found, sparseSegment{i, live, dead})
			}
		}
		f.mu.Unlock()
	}
	slices.SortFunc(found, func(a, b sparseSegment) int { return cmp.Compare(a.live, b.live) })
	return found
}

// Marked reports whether Mark has chosen the segment of a value.
func (f *File) Marked(p Place) bool { return f.segment(p.segment()).marked.Load() }
