package server

import (
	"errors"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/durable/aof"
)

// files returns the file system. If a directory cannot be synced, that is logged once.
func (s *Server) files() disk.FS {
	if s.env.FS != nil {
		return s.env.FS
	}
	return disk.OS{MakeRoom: s.makeRoom, Unsynced: func(dir string, err error) {
		s.unsynced.Do(func() {
			s.Log.Warn("The file system cannot sync directories: newly created or replaced files may be lost in a power failure", "dir", dir, "err", err)
		})
	}}
}

// makeRoom implements disk.MakeRoom.
func (s *Server) makeRoom(full error) error { return s.aside.MakeRoom(full) }

// newAOF makes the node's append-only file, which is off at first.
func (s *Server) newAOF() {
	c := s.Config
	s.aof = aof.New(aof.Options{
		Data: s.data, Saver: s.saver, Log: s.Log, FS: s.files(), Settings: s.aofSettings, Clock: s.env.Clock,
		Dir: func() string { return c.Path(".") }, Name: c.AppendFilename.Get(), DirName: c.AppendDirname.Get(),
		OnFsync: s.durability.WriteSyncMark, Guard: s.aside,
	})
	c.OnChanges(func([]config.Change) error { s.aof.Refresh(); return nil }, "appendfsync", "no-appendfsync-on-rewrite", "aof-timestamp-enabled")
	c.OnChanges(func([]config.Change) error {
		if s.engine.Gates.Closed(gate.Loading) {
			s.aofLater.Store(true)
			return nil
		}
		return s.switchAOF()
	}, "appendonly")
}

// switchAOF begins or ends the append-only file as the configuration says.
func (s *Server) switchAOF() error {
	if !s.Config.AppendOnly.Get() {
		s.aof.SwitchOff()
		s.repl.Feed.Unlogged()
		return nil
	}
	if err := s.aof.SwitchOn(); err != nil {
		s.Log.Warn("Can't create an append-only file", "err", err)
		return errors.New("Unable to turn on AOF. Check server logs.")
	}
	return nil
}

// switchAOFLater does what CONFIG SET appendonly has asked for while data was loaded.
func (s *Server) switchAOFLater() {
	if s.aofLater.Swap(false) {
		s.switchAOF()
	}
}

func (s *Server) aofSettings() aof.Settings {
	c := s.Config
	return aof.Settings{
		Fsync:            map[config.FsyncPolicy]aof.Fsync{config.FsyncAlways: aof.Always, config.FsyncEverySec: aof.EverySec, config.FsyncNo: aof.Never}[c.AppendFsync.Get()],
		NoFsyncOnRewrite: c.NoAppendfsyncOnRewrite.Get(), LoadTruncated: c.AOFLoadTruncated.Get(), CorruptTailBytes: c.AOFLoadCorruptTailMaxSize.Get(),
		Timestamps:  c.AOFTimestampEnabled.Get(),
		SkipModules: c.SkipModules(), AnyVersion: c.AnyRDBVersion(),
		RDBPreamble: c.AOFUseRDBPreamble.Get(), IncrementalFsync: c.AOFRewriteIncrementalFsync.Get(), KeepHistory: c.AOFDisableAutoGC.Get(),
		GrowthPercent: c.AutoAOFRewritePercentage.Get(), MinSize: c.AutoAOFRewriteMinSize.Get(), Compress: c.RDBCompression.Get(),
		Checksum: c.RDBChecksum.Get(), RDBVersion: int(c.RDBVersion.Get()),
	}
}

// resumeAOF starts a new append-only file, if there is to be one, after the data set was
// replaced.
func (s *Server) resumeAOF() {
	if s.Config.AppendOnly.Get() {
		s.switchAOF()
	}
}
