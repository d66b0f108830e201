package dataset

import (
	"fmt"
	"os"

	"github.com/skeindb/skein/internal/tools/archive"
)

// spool keeps lists of records in one temporary file, which has no name.
type spool struct {
	file *os.File
	size int64
	buf  []byte
}

// list is a sequence of records. A record is never split between chunks.
type list struct {
	chunks [][2]int64 // offset and length
	tail   []byte     // not written yet
	db     int        // the database that its commands have selected
}

const tempAdvice = "set TMPDIR to a folder with more room"

// spill writes a list's tail once it has at least size bytes.
func (s *spool) spill(l *list, size int) (err error) {
	if len(l.tail) < size {
		return nil
	}
	if s.file == nil {
		if s.file, err = archive.TempFile(); err != nil {
			return err
		}
	}
	if _, err := s.file.WriteAt(l.tail, s.size); err != nil {
		return fmt.Errorf("%w; %s", err, tempAdvice)
	}
	l.chunks = append(l.chunks, [2]int64{s.size, int64(len(l.tail))})
	s.size += int64(len(l.tail))
	if l.tail = l.tail[:0]; cap(l.tail) > 4*size {
		l.tail = nil
	}
	return nil
}

func (s *spool) read(l *list, each func(records []byte) error) error {
	for _, c := range l.chunks {
		if int64(cap(s.buf)) < c[1] {
			s.buf = make([]byte, c[1])
		}
		if _, err := s.file.ReadAt(s.buf[:c[1]], c[0]); err != nil {
			return err
		}
		if err := each(s.buf[:c[1]]); err != nil {
			return err
		}
	}
	return each(l.tail)
}

func (s *spool) close() {
	if s.file != nil {
		s.file.Close()
	}
}
