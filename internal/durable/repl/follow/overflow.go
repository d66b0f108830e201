package follow

import "github.com/skeindb/skein/internal/durable/repl/local"

// A large full sync takes longer than memory can hold the writes that arrive meanwhile. So between Skein
// nodes it uses two connections without being told to, and the replica keeps the stream on its disk.

const (
	overflowMemory  = 8 << 20  // of the stream stays in memory
	overflowSegment = 32 << 20 // the size of a file; each is deleted as soon as it has been read
)

// overflow is a queue of bytes in temporary files.
type overflow struct {
	create func() (local.Spool, error)
	free   func() int64 // bytes on the disk
	limit  int64
	failed func(error) // told why nothing more can be written

	files []overflowFile
	size  int64 // unread bytes
}

type overflowFile struct {
	local.Spool
	read, written int64
}

// offersOverflow reports whether the replica would keep the stream on its disk. After a sync of that kind
// has failed, the next one goes without, in case the disk or the second connection was the cause.
func (f *Follower) offersOverflow(s *local.Settings) bool {
	hasDisk := s.SyncDiskLimit > 0 && f.r.o.DiskFree != nil && !f.overflowFailed
	offersSide := s.RDBChannel || s.DualChannel
	mayLoadDiskless := s.LoadFromSocket || s.SocketWhenEmpty || s.Swap
	return hasDisk && !offersSide && !mayLoadDiskless
}

// CatchingUp reports whether this replica has received a snapshot, and has yet to apply the writes that it has kept
// on its disk meanwhile. It may lack minutes of writes, so its sync counts as unfinished.
func (r *Replica) CatchingUp() bool { return r.ahead.catchingUp.Load() }

func (r *Replica) newOverflow(s *local.Settings) overflow {
	return overflow{create: r.node.NewSpool, free: r.o.DiskFree, limit: s.SyncDiskLimit, failed: func(err error) {
		r.slog.Warn("The changes during the full sync cannot be written to disk, so the primary keeps the rest", "err", err)
	}}
}

// add appends all of b, or nothing if there is no room. The queue leaves three times its size free, because
// the snapshot and the data files need the same disk.
func (o *overflow) add(b []byte) bool {
	if o.size+int64(len(b)) > o.limit {
		return false
	}
	if n := len(o.files); n == 0 || o.files[n-1].written >= overflowSegment {
		if o.free()/3 < o.size+2*overflowSegment {
			return false
		}
		file, err := o.create()
		if err != nil {
			return o.giveUp(err)
		}
		o.files = append(o.files, overflowFile{Spool: file})
	}
	last := &o.files[len(o.files)-1]
	if _, err := last.Write(b); err != nil {
		return o.giveUp(err)
	}
	last.written += int64(len(b))
	o.size += int64(len(b))
	return true
}

func (o *overflow) giveUp(err error) bool {
	o.limit = 0
	o.failed(err)
	return false
}

// take moves the oldest bytes into b. The queue must not be empty.
func (o *overflow) take(b []byte) (int, error) {
	first := &o.files[0]
	b = b[:min(int64(len(b)), first.written-first.read)]
	if n, err := first.ReadAt(b, first.read); n < len(b) {
		return 0, err
	}
	first.read += int64(len(b))
	if o.size -= int64(len(b)); first.read == first.written {
		first.Close()
		o.files = o.files[1:]
	}
	return len(b), nil
}

// clear deletes the files.
func (o *overflow) clear() {
	for _, f := range o.files {
		f.Close()
	}
	o.files, o.size = nil, 0
}
