package server

import (
	"context"
	"errors"
	"io"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/durable/aof"
	"github.com/skeindb/skein/internal/durable/persist"
)

// files returns the file system. If a directory cannot be synced, that is logged once.
func (s *Server) files() disk.FS {
	if s.world.FS != nil {
		return s.world.FS
	}
	return disk.OS{Unsynced: func(dir string, err error) {
		s.unsynced.Do(func() {
			s.Log.Warn("The file system cannot sync directories: what is created or replaced there may be lost if the machine stops", "dir", dir, "err", err)
		})
	}}
}

// newAOF makes the node's append-only file, which is off at first.
func (s *Server) newAOF() {
	c := s.Config
	s.aof = aof.New(aof.Options{
		Engine: s.engine, Log: s.Log, FS: s.files(), Settings: s.aofSettings, Dump: s.saver.Path,
		Dir: func() string { return c.Path(".") }, Name: c.AppendFilename.Get(), DirName: c.AppendDirname.Get(),
		Attach: func(on bool) {
			if on {
				s.repl.SetTap(s.aof.Append)
			} else {
				s.repl.SetTap(nil)
			}
		},
		Snapshot: func(ctx context.Context, w io.Writer, compress bool, cut aof.Cut) error {
			return s.saver.Snapshot(ctx, w, persist.SnapshotOptions{Compress: compress, Checksum: c.RDBChecksum.Get(), AOFBase: true,
				Version:   int(c.RDBVersion.Get()),
				BeforeCut: cut.Before, AtCut: cut.At, AfterCut: cut.After, Aux: cut.Aux})
		},
		KeyDelay: s.Config.LoadDelay, LoadFunction: s.functions.LoadFile, ClearFunctions: s.functions.Clear,
		Loading: s.saver.Loading, Saving: s.saver.Running, Offset: s.repl.Offset, Position: s.repl.Position, Synced: s.repl.Synced,
		Durable: s.writeSyncMark,
	})
	s.repl.WatchPosition(s.aof.Moved)
	s.engine.EndTurn = func(by *engine.Session, wrote bool) bool {
		ok := s.aof.EndTurn(by, wrote || s.awaitsDisk())
		if wrote {
			s.repl.Pace(by)
		}
		return ok
	}
	s.engine.AwaitConfirmed = s.repl.AwaitConfirmed
	c.OnChanges(func([]config.Change) error { s.aof.Refresh(); return nil }, "appendfsync", "no-appendfsync-on-rewrite", "aof-timestamp-enabled")
	c.OnChanges(func([]config.Change) error {
		if s.engine.Gate(engine.GateLoading) {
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
		s.repl.Unlogged()
		return nil
	}
	if err := s.aof.SwitchOn(); err != nil {
		s.Log.Warn("Can't begin an append-only file", "err", err)
		return errors.New("Unable to turn on AOF. Check server logs.")
	}
	return nil
}

// switchAOFLater does what CONFIG SET appendonly has asked for while data was loaded.
func (s *Server) switchAOFLater() {
	if s.aofLater.Load() && !s.engine.Gate(engine.GateLoading) && s.aofLater.Swap(false) {
		s.switchAOF()
	}
}

func (s *Server) aofSettings() aof.Settings {
	c := s.Config
	return aof.Settings{
		Fsync:            map[config.FsyncPolicy]aof.Fsync{config.FsyncAlways: aof.Always, config.FsyncEverySec: aof.EverySec, config.FsyncNo: aof.Never}[c.AppendFsync.Get()],
		NoFsyncOnRewrite: c.NoAppendfsyncOnRewrite.Get(), LoadTruncated: c.AOFLoadTruncated.Get(), Timestamps: c.AOFTimestampEnabled.Get(),
		SkipModules: c.SkipModules(), AnyVersion: c.AnyRDBVersion(),
		RDBPreamble: c.AOFUseRDBPreamble.Get(), IncrementalFsync: c.AOFRewriteIncrementalFsync.Get(), KeepHistory: c.AOFDisableAutoGC.Get(),
		GrowthPercent: c.AutoAOFRewritePercentage.Get(), MinSize: c.AutoAOFRewriteMinSize.Get(), Compress: c.RDBCompression.Get(),
	}
}

// resumeAOF starts a new append-only file, if there is to be one, after the data set was
// replaced.
func (s *Server) resumeAOF() {
	if s.Config.AppendOnly.Get() {
		s.switchAOF()
	}
}
