package changelog

// Mark is a place in the stream of one Log. Its offset is hidden, because offsets say nothing about
// each other across a promotion or a full sync. The zero Mark is no place at all.
type Mark struct {
	history uint64 // Log.history
	offset  int64
}

// Covers reports whether whoever has the stream up to m also has it up to o.
func (m Mark) Covers(o Mark) bool {
	return m.history != 0 && m.history == o.history && m.offset >= o.offset
}

// At returns the place at an offset in the history of m.
func (m Mark) At(offset int64) Mark { return Mark{m.history, offset} }

// End returns the place after all that has been logged.
func (l *Log) End() Mark {
	l.mu.Lock()
	defer l.mu.Unlock()
	return Mark{l.history, l.off}
}

// Start returns the place at which the reader was attached.
func (r *Reader) Start() Mark { return r.start }
