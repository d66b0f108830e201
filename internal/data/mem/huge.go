package mem

// Huge pages. A block of the region, 2 MiB, is one huge page when it is first used. It
// breaks into small pages as soon as a part of it goes back to the system.
//
// The kernel's khugepaged makes a huge page of any eligible block that has a single page in
// memory, which would bring back all that was freed. So a block with a hole is marked
// MADV_NOHUGEPAGE. It becomes eligible again when it is entirely free, or mostly in use.
//
// A block that is used again stays in small pages. In a server with five million records a
// seventh of the memory was in such blocks, and a batch of 16 GET cost a fifth more. So
// Collapse makes blocks that are mostly in use huge again, a few at a time.

// block is the state of one block.
type block struct {
	held    uint16 // pages in use
	settled bool   // nothing to do until pages of it are given back
	small   bool   // marked MADV_NOHUGEPAGE
}

// maxBorders bounds pageHeap.borders. Each border splits the kernel's mapping, and a process
// that has vm.max_map_count mappings (65530 by default) cannot grow Go's heap.
const maxBorders = 4096

// mostPages is how many pages of a block must be in use before it is made huge, since the
// others then take memory again.
const mostPages = blockPages * 7 / 8

// maxPatience is how many calls of Collapse are skipped at most after the system had no
// huge page left.
const maxPatience = 64

// collapser makes blocks huge. Only Collapse changes it.
type collapser struct {
	do       func([]byte) bool // makeHuge; nil: no huge pages are wanted
	next     int               // where the search continues
	pass     int               // calls still to skip
	patience int               // calls to skip after the next failure
}

// blocksOf returns the range of blocks, a up to but not including b, that have a page of
// r. Pages before the first whole block belong to none.
func (p *pageHeap) blocksOf(r run) (a, b uint32) {
	if r.start+r.n <= p.firstBlock {
		return 0, 0
	}
	a = (max(r.start, p.firstBlock) - p.firstBlock) / blockPages
	return a, (r.start+r.n-p.firstBlock-1)/blockPages + 1
}

// hold counts the pages of a run as in use. The caller holds mu.
func (p *pageHeap) hold(r run) {
	p.addHeld(r, 1)
	p.publishRoom()
}

// release counts the pages of a run as no longer in use. The caller holds mu.
func (p *pageHeap) release(r run) { p.addHeld(r, -1) }

func (p *pageHeap) addHeld(r run, sign int) {
	p.held += sign * int(r.n)
	p.h.taken.Store(int64(p.held) << pageShift)
	for i, end := p.blocksOf(r); i < end; i++ {
		p.blocks[i].held += uint16(sign * int(overlap(r, p.blockRun(i))))
	}
}

// blockRun returns the pages of block i.
func (p *pageHeap) blockRun(i uint32) run { return run{p.firstBlock + i*blockPages, blockPages} }

// overlap returns how many pages two overlapping runs share.
func overlap(a, b run) uint32 { return min(a.start+a.n, b.start+b.n) - max(a.start, b.start) }

// settle sets whether Collapse leaves the blocks of a run alone. The caller holds mu.
func (p *pageHeap) settle(r run, settled bool) {
	for i, end := p.blocksOf(r); i < end; i++ {
		p.blocks[i].settled = settled
	}
}

// adviseFreed marks the blocks of a run that was given back. free is the free run that it
// has become a part of. The caller holds mu.
func (p *pageHeap) adviseFreed(fresh, free run) {
	a, b := p.blocksOf(fresh)
	if a < b && overlap(free, p.blockRun(a)) < blockPages {
		p.forbidHuge(a, a+1)
		a++
	}
	if a < b && overlap(free, p.blockRun(b-1)) < blockPages {
		p.forbidHuge(b-1, b)
		b--
	}
	if p.borders < maxBorders || a < b && !p.blocks[b].small {
		p.mark(a, b, false)
	}
}

// forbidHuge keeps khugepaged away from blocks [a, b). When there may be no further borders,
// the blocks before them are marked too, back to the last marked one. That is harmless: the
// mark does not split a huge page. The caller holds mu.
func (p *pageHeap) forbidHuge(a, b uint32) {
	for p.borders >= maxBorders && a > 0 && a < b && !p.blocks[a].small && !p.blocks[a-1].small {
		a--
	}
	p.mark(a, b, true)
}

// mark sets block.small of blocks [a, b), and tells the kernel if that changes any. The
// caller holds mu.
func (p *pageHeap) mark(a, b uint32, small bool) {
	if p.h.huge.do == nil {
		return
	}
	changed := false
	for i := a; i < b; i++ {
		if p.blocks[i].small == small {
			continue
		}
		p.borders -= p.bordersOf(i)
		p.blocks[i].small, changed = small, true
		p.borders += p.bordersOf(i)
	}
	if !changed {
		return
	}
	advise := p.h.sys.adviseHuge
	if small {
		advise = p.h.sys.adviseSmall
	}
	start := p.blockRun(a).start
	p.h.sys.apply(advise, p.h.bytesOf(run{start, min((b-a)*blockPages, p.limit-start)}))
}

// bordersOf returns how many neighbours of block i are marked differently.
func (p *pageHeap) bordersOf(i uint32) (n int) {
	if i > 0 && p.blocks[i-1].small != p.blocks[i].small {
		n++
	}
	if p.blocks[i+1].small != p.blocks[i].small {
		n++
	}
	return n
}

// collapseBlock makes block i a huge page unless it has emptied meanwhile. It returns false if
// the system has no huge page left.
func (p *pageHeap) collapseBlock(i uint32) bool {
	p.mu.Lock()
	dense := p.blocks[i].held >= mostPages
	if dense {
		p.mark(i, i+1, false) // MADV_COLLAPSE refuses a marked block
	}
	p.mu.Unlock()
	if !dense {
		return true
	}
	ok := p.h.huge.do(p.h.bytesOf(p.blockRun(i)))
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.borders > maxBorders {
		p.forbidHuge(i, i+1)
	}
	return ok
}

// unsettled fills found with blocks that are mostly in use and may have small pages,
// searching from block next on, and marks them settled. It returns how many it found and
// where the search ended.
func (p *pageHeap) unsettled(found []uint32, next int) (n, end int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, used := p.blocksOf(run{firstPage, p.top - firstPage})
	blocks := p.blocks[:min(used, (p.limit-p.firstBlock)/blockPages)] // whole ones
	for range blocks {
		if n == len(found) {
			break
		}
		if next >= len(blocks) {
			next = 0
		}
		if b := &blocks[next]; b.held >= mostPages && !b.settled {
			b.settled = true
			found[n] = uint32(next)
			n++
		}
		next++
	}
	return n, next
}

// anyUnsettled reports whether unsettled may find a block.
func (p *pageHeap) anyUnsettled() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, used := p.blocksOf(run{firstPage, p.top - firstPage})
	for i := range min(int(used), len(p.blocks)) {
		if b := &p.blocks[i]; b.held >= mostPages && !b.settled {
			return true
		}
	}
	return false
}

// Collapse makes huge pages of blocks in small pages, until none is left or enough
// returns true. It asks enough after every two blocks: copying one takes 0.2 to 5 ms,
// seeing that one is huge already a microsecond. One goroutine calls it, about once a
// second. between is called after each block, to let others run.
func (h *Heap) Collapse(enough func() bool, between func()) {
	c := &h.huge
	if c.do == nil || !h.pages.anyUnsettled() || !hugeAllowed() { // which reads a file
		return
	}
	if c.pass > 0 {
		c.pass--
		return
	}
	var found [2]uint32
	for !enough() {
		n := 0
		n, c.next = h.pages.unsettled(found[:], c.next)
		for k, i := range found[:n] {
			if !h.pages.collapseBlock(i) {
				h.pages.mu.Lock()
				for _, i := range found[k:n] {
					h.pages.settle(h.pages.blockRun(i), false)
				}
				h.pages.mu.Unlock()
				c.patience = min(2*c.patience+1, maxPatience)
				c.pass = c.patience
				return
			}
			c.patience = 0
			between()
		}
		if n < len(found) {
			return
		}
	}
}
