package mem

// allowance is how much more address space the system grants the process.
type allowance struct {
	own    int64 // bytes below ulimit -v and ulimit -d, if ownSet
	shared int64 // bytes that all processes together may still commit, if strict
	ownSet bool
	strict bool
}

func hostAllowance() (a allowance) {
	a.own, a.ownSet = Mappable()
	a.shared, a.strict = Commitable()
	return a
}

const (
	// minRegion is the smallest region that New settles for, unless Options.Reserve is less.
	minRegion = 32 << 20
	// minGoShare is the least address space that is left to Go's runtime: one more arena of
	// 64 MiB, its own tables, and the keyspace's tables of slots.
	minGoShare = 112 << 20
)

// sizes returns the smallest acceptable size of the region and the size to try first. The
// latter is the smaller one if the system does not allow enough.
//
// Go's runtime ends the process when it gets no address space, so a third of the process's own
// allowance is left to it, and half of the shared one to it and to other processes.
func sizes(o *Options, a allowance) (least, size int64) {
	whole := func(n int64) int64 { return min(max(n, 1<<20)+pageSize-1, maxRegion) &^ (pageSize - 1) }
	least, size = minRegion, defaultReserve
	if o.Reserve > 0 {
		least = whole(o.Reserve)
		spare := o.Spare
		switch {
		case a.strict:
			spare = min(spare, max(least/4, minRegion))
		case spare > 0:
			spare = max(spare, least) // holes grow with the data
		}
		size = whole(min(least+spare, max(least, defaultReserve)))
	} else if a.strict {
		size = min(size, a.shared/2)
	}
	if a.ownSet {
		most := a.own - max(a.own/3, minGoShare)
		if o.Reserve > 0 { // the operator's choice comes before Go's third
			most = max(most, min(least+least/4, a.own-minGoShare))
		}
		size = min(size, most-most/128) // the heap's own tables take the rest
	}
	return least, max(size, 0) &^ (pageSize - 1)
}

// limitOf returns how much of a region of size bytes is for data: the wanted size, or
// three quarters of the region if that leaves less than an eighth to spare.
func limitOf(size, wanted int64) int64 {
	switch {
	case wanted == 0 && size == defaultReserve:
		return 0
	case wanted > 0 && wanted <= size-size/8:
		return wanted
	}
	return size - size/4
}
