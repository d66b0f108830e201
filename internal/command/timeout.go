package command

// TimeoutAt returns the position of a blocking command's timeout, or 0 if this call has none.
func (s *Spec) TimeoutAt(argv [][]byte) (at int) {
	switch {
	case s.TimeoutArg == AfterBlock:
		for i := 1; i+1 < len(argv) && !Word(argv[i], "streams"); i++ {
			if Word(argv[i], "group") {
				i += 2
			} else if Word(argv[i], "block") {
				at = i + 1
			}
		}
		return at
	case s.TimeoutArg < 0:
		return len(argv) + s.TimeoutArg
	}
	return s.TimeoutArg
}
