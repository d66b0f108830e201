package persist

import (
	"context"
	"io"

	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/durable/snapshot"
)

// KeepSnapshot starts to copy the snapshot of a full sync while it is being loaded. The caller
// then calls finish once. If the load has succeeded, finish makes the copy the RDB file, so
// that the synced data is on disk before the node can be promoted.
//
// It keeps nothing on a node without save points, or on one that starts from its append-only
// file. A failure is only logged: the save that Synced starts tries the disk again.
func (s *Saver) KeepSnapshot(received io.Reader) (finish func(loaded bool)) {
	if c := s.opt.Config; len(c.Save.Get()) == 0 || c.AppendOnly.Get() {
		return func(bool) {}
	}
	warn := func(err error) {
		s.opt.Log.Warn("The snapshot of the full sync cannot be kept as the RDB file", "err", err)
	}
	file, err := disk.Create(s.opt.FS, s.Path(), s.Path()+".sync"+disk.TempSuffix, true)
	if err != nil {
		warn(err)
		return func(bool) {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	copied := make(chan error, 1)
	go func() {
		_, err := io.CopyBuffer(snapshot.CancellableWriter(ctx, file.Syncing()), received, make([]byte, 1<<20))
		copied <- err
	}()
	return func(loaded bool) {
		defer cancel()
		if !loaded {
			cancel()
		}
		err := <-copied
		if err == nil && loaded {
			s.commitMu.Lock()
			s.kept.Add(1)
			err = commitGuarded(file, s.guardCut())
			s.commitMu.Unlock()
		} else {
			file.Abort()
		}
		if err != nil && loaded {
			warn(err)
		}
	}
}
