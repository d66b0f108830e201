package server

import (
	"cmp"
	"fmt"
	"os"
	"syscall"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/spill"
	"github.com/skeindb/skein/internal/data/valuefile"
)

// newSpiller returns what moves values to the disk. It does nothing until applyMaxDisk has made a file.
func (s *Server) newSpiller() *spill.Spiller {
	s.Config.OnChanges(func([]config.Change) error { return s.applyMaxDisk() }, "maxdisk")
	return spill.New(s.engine, func() spill.Memory { return spill.Memory(s.memoryAsPrimary()) })
}

// evictBesideDisk makes the evictor wait for values to move, and count the file as memory.
func (s *Server) evictBesideDisk() {
	short := s.evict.Short
	s.inMemory = s.evict.Used
	s.evict.Used = func() int64 { return s.spiller.Used(s.inMemory()) }
	s.evict.Before = s.spiller.Await
	s.evict.Short = func() bool { return short() || s.spiller.Behind() }
}

// applyMaxDisk applies maxdisk, at the start and after a change.
func (s *Server) applyMaxDisk() error {
	size, file := s.Config.MaxDisk.Get(), s.store.Disk()
	switch {
	case size == 0 && file == nil:
		return nil
	case size != 0 && size < valuefile.MinSize:
		return fmt.Errorf("maxdisk must be 0, or at least %d MB", valuefile.MinSize>>20)
	case file == nil:
		var err error
		file, err = s.openValueFile()
		if err != nil {
			return fmt.Errorf("maxdisk: cannot make a file in %s: %w", s.diskDir(), err)
		}
		s.store.UseDisk(file, size)
	}

	if err := file.SetSize(size); err != nil {
		return err
	}
	s.spiller.Tick()
	if size > 0 {
		s.warnOfDisk(size - file.Stats().Taken)
	}
	return nil
}

func (s *Server) diskDir() string { return s.Config.Path(cmp.Or(s.Config.MaxDiskDir.Get(), ".")) }

func (s *Server) openValueFile() (*valuefile.File, error) {
	open, dir := s.env.Scratch, s.diskDir()
	if open == nil {
		open = disk.OpenScratch
	}
	scratch, err := open(dir)
	if err != nil {
		return nil, err
	}
	if delay := s.Config.DebugDiskDelay.Get(); delay > 0 {
		scratch = disk.Slow(scratch, time.Duration(delay)*time.Microsecond)
	}

	file, err := valuefile.New(valuefile.Options{Disk: scratch, Dir: dir, Lost: s.valueLost, Failing: func(err error) {
		if err == nil {
			s.Log.Info("The file of maxdisk can be written again", "dir", dir)
			return
		}
		s.Log.Warn("The file of maxdisk cannot be written. Nothing is lost, but no more values move to the disk, so the node evicts keys or refuses writes "+
			"when its memory is full. Free space on that disk, or check it", "dir", dir, "err", err)
	}})
	if err != nil {
		_ = scratch.Close() // it is empty
	}
	return file, err
}

// valueLost ends the process. It must not save, because a snapshot would lack that value.
func (s *Server) valueLost(err *valuefile.LostError) {
	s.Log.Error("The disk of maxdisk is damaged or cannot be read. The node exits, because it has no other copy of a value. "+
		"A replica can take over. Check or replace the disk, and start the node again", "dir", err.Dir, "offset", err.Offset, "err", err.Cause)
	if !s.env.Guest {
		os.Exit(1)
	}
}

// warnOfDisk says what keeps maxdisk from working. The file may still grow by some bytes.
func (s *Server) warnOfDisk(growth int64) {
	if s.memoryAsPrimary().Limit == 0 {
		s.Log.Warn("maxdisk has no effect until maxmemory is set, because values move to the disk only when memory is nearly full")
	}

	var fs syscall.Statfs_t
	if s.env.Scratch != nil || syscall.Statfs(s.diskDir(), &fs) != nil {
		return
	}
	if free := disk.FreeBytes(&fs); free < growth {
		s.Log.Warn("The disk has less room than maxdisk needs. When it is full, the node evicts keys or refuses writes",
			"dir", s.diskDir(), "free_mb", free>>20, "needed_mb", growth>>20)
	}
	if disk.InMemory(&fs) {
		s.Log.Warn("The folder for maxdisk is on a file system in memory, so moving values there saves nothing. Set maxdisk-dir", "dir", s.diskDir())
	}
}

// warnOfLoad says at the start of a load that its data has taken more bytes elsewhere than this node has room for. It lets
// the load go on, because the data may be smaller here.
func (s *Server) warnOfLoad(bytes int64) {
	limit, size := s.memoryAsPrimary().Limit, s.Config.MaxDisk.Get()
	room := limit + valuefile.Capacity(size)
	if buffers := room/10 + 1<<20; limit > 0 && bytes > room+buffers { // Redis counts those too
		s.Log.Warn("The data that is being loaded may not fit, because it has taken more memory than this node has room for. Raise its memory limit or maxdisk, or give it the settings of the node that has written the data",
			"data_mb", bytes>>20, "memory_limit_mb", limit>>20, "maxdisk_mb", size>>20)
	}
}

// paceLoad holds the load of a snapshot back while its values have yet to shrink or to move.
func (s *Server) paceLoad(last bool) {
	s.spiller.Await(engine.Waiter{})
	s.strings.PaceSnapshot(s.ctx, last)
}
