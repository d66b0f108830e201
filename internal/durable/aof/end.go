package aof

import "path/filepath"

// End is how far a log reaches: the number of its last increment, and the size of that file.
// The End of a log only grows, also through rewrites.
type End struct {
	Seq, Size int64
}

// Before reports whether a log that ends at e lacks some of a log that ended at o.
func (e End) Before(o End) bool {
	return e.Seq < o.Seq || e.Seq == o.Seq && e.Size < o.Size
}

// EndOnDisk returns the End of the files, or the zero End if there is no readable log. It is for
// use before Open, which may shorten or create files.
func (a *AOF) EndOnDisk() End {
	dir := a.path("")
	m, err := a.manifestIn(dir)
	if err != nil || m == nil || len(m.Incr) == 0 {
		return End{}
	}
	last := m.Incr[len(m.Incr)-1]
	size, err := a.o.FS.Stat(filepath.Join(dir, last.Name))
	if err != nil {
		return End{}
	}
	return End{last.Seq, size}
}

// tellDurable reports the End of what is synced. Only the holder of the flusher's role calls it,
// and only while the manifest names the increment that is being written.
func (a *AOF) tellDurable() {
	if incr := a.manifest.Incr; a.o.OnFsync != nil {
		a.o.OnFsync(End{incr[len(incr)-1].Seq, a.syncedSize})
	}
}
