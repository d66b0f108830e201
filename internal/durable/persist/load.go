package persist

import (
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/data/rdb"
)

// Load loads the file, if there is one, into the empty data set. While it runs clients
// get -LOADING. A replica sets keepExpired. Otherwise expired, if not nil, is called for the
// keys that are left out, as rdb.LoadOptions.Dropped. done, if not nil, is called with what
// the file says about itself.
func (s *Saver) Load(keepExpired bool, expired func(db int, name []byte), done func(*rdb.Info)) error {
	return s.load(keepExpired, false, expired, done)
}

// load is Load, but the data set may have keys, which the file's replace if replace is
// set.
func (s *Saver) load(keepExpired, replace bool, expired func(db int, name []byte), done func(*rdb.Info)) (err error) {
	path := s.Path()
	f, err := disk.Open(s.opt.FS, path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("persist: open %s: %w", path, err)
	}
	defer f.Close()
	size, err := s.opt.FS.Stat(path)
	if err != nil {
		return fmt.Errorf("persist: %w", err)
	}
	e := s.e
	progress := s.opt.Data.Progress.Begin(size)
	var st rdb.LoadStats
	defer func() {
		if err != nil {
			progress.Done(nil)
		} else {
			progress.Done(&st)
		}
	}()
	start := time.Now()
	st, err = rdb.Load(rdb.NewReader(f), e.Store, &rdb.LoadOptions{
		Limits: e.Env.Limits().Limits, NowMs: e.Now(), DropExpired: !keepExpired, Dropped: expired, Replace: replace,
		SkipModules: s.opt.Config.SkipModules(), AnyVersion: s.opt.Config.AnyRDBVersion(),
		KeyDelay: s.opt.Data.LoadDelay, Function: s.opt.Data.LoadFunction, Indexes: s.opt.Data.Indexes.Load,
		Aux: func(name, value []byte) {
			s.opt.Data.LoadAux(name)
			if len(name) > 0 && name[0] == '%' {
				s.opt.Log.Info("RDB '" + string(name) + "': " + string(value))
			}
		},
		Between: func(st *rdb.LoadStats) error { return progress.At(st.Bytes, st) },
	})
	if err != nil {
		return s.unreadable(path, err)
	}
	s.opt.Log.Info(fmt.Sprintf("Done loading RDB, keys loaded: %d, keys expired: %d, empty keys skipped: %d.", st.Keys, st.Expired, st.Empty))
	st.Report(s.opt.Log.Warn)
	s.opt.Log.Info(fmt.Sprintf("DB loaded from disk: %.3f seconds", time.Since(start).Seconds()))
	if sec := st.Info.CreatedSec; sec > 0 {
		s.mu.Lock()
		s.loadedFileTime = time.Unix(sec, 0)
		s.mu.Unlock()
	}
	if done != nil {
		done(&st.Info)
	}
	return nil
}

// LoadedFileTime returns when the file that Load has read was saved, or the zero time.
func (s *Saver) LoadedFileTime() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.loadedFileTime
}

// unreadable returns the error for a file that cannot be loaded. If a newer server may have
// written it, the log says so in the known words.
func (s *Saver) unreadable(path string, err error) error {
	switch {
	case errors.Is(err, rdb.ErrVersion):
		s.opt.Log.Warn("Can't handle RDB format version", "file", path)
	case errors.Is(err, rdb.ErrType):
		s.opt.Log.Warn("Unknown type or opcode when loading DB. Unrecoverable error, aborting now.", "file", path)
	}
	return fmt.Errorf("persist: load %s: %w", path, err)
}

// survey returns why the file could not be loaded, without loading it. No file is an empty
// data set.
func (s *Saver) survey() error {
	path, c := s.Path(), s.opt.Config
	f, err := disk.Open(s.opt.FS, path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("persist: open %s: %w", path, err)
	}
	defer f.Close()
	o := rdb.LoadOptions{SkipModules: c.SkipModules(), AnyVersion: c.AnyRDBVersion(), Indexes: s.opt.Data.Indexes.Check}
	if _, err := rdb.Survey(rdb.NewReader(f), s.e.Store, &o); err != nil {
		return s.unreadable(path, err)
	}
	return nil
}

// Reload saves the data set, empties it and loads it again (DEBUG RELOAD). Without save
// it loads the file as it is. Without flush the keys stay; then a key or a function
// library that is also in the file is an error or, with merge, is replaced by the file's.
// Without save, the file may have other data, so replacing is called before the data set changes.
func (s *Saver) Reload(save, flush, merge bool, replacing func()) error {
	e := s.e
	prepare := func() error {
		err := s.survey() // before the data is given up for the file
		if err == nil {
			replacing()
		}
		return err
	}
	if save {
		prepare = func() error { return s.SaveNow("the data set is being reloaded") }
	}
	return e.Reload(prepare, flush, func() error {
		var present [][]byte
		if flush || merge {
			if !flush {
				present = s.opt.Data.Functions.Save()
			}
			s.opt.Data.Functions.Clear()
		}
		err := s.load(e.View().Replica, merge, nil, nil)
		for _, source := range present {
			s.opt.Data.LoadFunction(source) // an error means that the file had one of that name
		}
		return err
	})
}
