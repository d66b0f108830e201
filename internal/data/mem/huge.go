package mem

// Huge pages. A block of the region, 2 MiB, is one huge page when it is first used. It
// breaks into small pages as soon as a part of it goes back to the system, and stays so
// when that part is used again. In a server with five million records a seventh of the
// memory was in such blocks, and a batch of 16 GET cost a fifth more. So blocks that are
// mostly in use are made huge again, a few at a time.

// block is the state of one block.
type block struct {
	held    uint16 // pages in use
	settled bool   // nothing to do until pages of it are given back
}

// mostPages is how many pages of a block must be in use before it is made huge, since the
// others then take memory again.
const mostPages = blockPages * 7 / 8

// maxPatience is how many calls of Collapse are skipped at most after the system had no
// huge page left.
const maxPatience = 64

// collapser makes blocks huge. Only Collapse uses it.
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
func (p *pageHeap) hold(r run) { p.addHeld(r, 1) }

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

// Collapse makes huge pages of blocks in small pages, until none is left or enough
// returns true. It asks enough about every 2 ms: copying a block takes 0.2 to 0.5 ms,
// seeing that one is huge already a microsecond. One goroutine calls it, about once a
// second. between is called after each block, to let others run.
func (h *Heap) Collapse(enough func() bool, between func()) {
	c := &h.huge
	if c.do == nil || !hugeAllowed() {
		return
	}
	if c.pass > 0 {
		c.pass--
		return
	}
	var found [8]uint32
	for !enough() {
		n := 0
		n, c.next = h.pages.unsettled(found[:], c.next)
		for k, i := range found[:n] {
			r := h.pages.blockRun(i)
			if !c.do(h.region[int64(r.start)<<pageShift : int64(r.start+r.n)<<pageShift]) {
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
