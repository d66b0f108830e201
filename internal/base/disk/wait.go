package disk

import (
	"io"
	"os"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/base/procs"
)

// A goroutine in a system call keeps its processor until the runtime's monitor notices,
// after up to 20 ms. With one processor nobody is served meanwhile. So a process that has
// only one processor uses a second while it waits for a disk. second is global, since the
// number of processors belongs to the process.
var second struct {
	sync.Mutex
	allowed bool
	waiting int  // calls in progress
	lent    bool // there are two processors during these calls
	last    time.Duration
}

// worthSecond is the shortest wait that is worth a second processor, which costs two
// stops of the world of some 20 microseconds each.
const worthSecond = 500 * time.Microsecond

// UseSecondProcessor allows waits for the disk to change GOMAXPROCS from 1 to 2 while
// they last. It is for a process that only runs a server and has not set GOMAXPROCS
// itself.
func UseSecondProcessor() {
	second.Lock()
	second.allowed, second.last = !procs.Chosen(), worthSecond
	second.Unlock()
}

// expectLong says that the next wait grows with the size of a file, however short the last one was.
func expectLong() {
	second.Lock()
	second.last = worthSecond
	second.Unlock()
}

// wait runs call, which waits for a disk.
func wait(call func() error) error {
	s := &second
	s.Lock()
	s.waiting++
	if s.allowed && !s.lent && s.last >= worthSecond && procs.Count() == 1 {
		s.lent = procs.Borrow()
	}
	s.Unlock()
	start := time.Now()
	defer func() {
		s.Lock()
		defer s.Unlock()
		s.last = time.Since(start)
		if s.waiting--; s.waiting == 0 && s.lent {
			s.lent = false
			procs.Return()
		}
	}()
	return call()
}

// osFile is a file of the system, with a Sync that goes through wait.
type osFile struct {
	*os.File
	room *MakeRoom // a pointer, because callers compare files
}

func (f osFile) Write(b []byte) (int, error) { return f.room.Write(f.File, b) }

// ReadFrom hides the method of os.File, by which io.Copy would bypass Write.
func (f osFile) ReadFrom(r io.Reader) (int64, error) { return io.Copy(struct{ io.Writer }{f}, r) }

// Sync is never repeated, because the kernel may have discarded the pages.
func (f osFile) Sync() error { return f.room.once(wait(f.File.Sync)) }
