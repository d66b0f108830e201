package persist

import (
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/data/rdb"
)

// loadState is the progress of a load, for INFO and the log.
type loadState struct {
	mu      sync.Mutex
	active  bool
	start   time.Time
	total   int64 // bytes, 0: unknown
	loaded  int64
	usedMem int64 // of the server that wrote the file, 0: unknown
	logged  time.Time
	// These are of the last RDB that was loaded.
	keys, expired int
	savedAt       time.Time // zero if the file does not say
	modules       int       // pieces left out because only a module could read them
}

// logEvery is the time between the log lines of a load.
const logEvery = 5 * time.Second

// Load loads the file, if there is one, into the empty data set. While it runs clients
// get -LOADING. A replica sets keepExpired. Otherwise expired, if not nil, is called for the
// keys that are left out, as rdb.LoadOptions.Dropped. done, if not nil, is called with what
// the file says about the replication stream, nil if nothing.
func (s *Saver) Load(keepExpired bool, expired func(db int, name []byte), done func(at *rdb.ReplInfo)) error {
	return s.load(keepExpired, false, expired, done)
}

// load is Load, but the data set may have keys, which the file's replace if replace is
// set.
func (s *Saver) load(keepExpired, replace bool, expired func(db int, name []byte), done func(at *rdb.ReplInfo)) (err error) {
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
	e := s.opt.Engine
	progress := s.Loading(size)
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
		KeyDelay: s.opt.Config.LoadDelay, Function: s.opt.LoadFunction,
		Aux: func(name, value []byte) {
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
		s.loading.mu.Lock()
		s.loading.savedAt = time.Unix(sec, 0)
		s.loading.mu.Unlock()
	}
	if done != nil {
		done(st.Info.Repl)
	}
	return nil
}

// LoadedFileTime returns when the file that Load has read was saved, or the zero time.
func (s *Saver) LoadedFileTime() time.Time {
	s.loading.mu.Lock()
	defer s.loading.mu.Unlock()
	return s.loading.savedAt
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
	o := rdb.LoadOptions{SkipModules: c.SkipModules(), AnyVersion: c.AnyRDBVersion()}
	if err := rdb.Survey(rdb.NewReader(f), &o, s.opt.Engine.Store.MaxDBs()); err != nil {
		return s.unreadable(path, err)
	}
	return nil
}

// Loading is called before a load of so many bytes. Until Done is called clients get
// -LOADING, and INFO and the log show the progress. If clients got -LOADING before, as at
// the start of a node, they still do after Done, since one loaded file does not complete
// the start.
func (s *Saver) Loading(total int64) rdb.Progress {
	was := s.opt.Engine.Gate(engine.GateLoading)
	s.opt.Engine.SetGate(engine.GateLoading, true)
	p := s.Follow(total)
	return rdb.Progress{At: p.At, Done: func(st *rdb.LoadStats) {
		p.Done(st)
		s.opt.Engine.SetGate(engine.GateLoading, was)
	}}
}

// Follow is Loading without the -LOADING: the caller sees to the clients itself.
func (s *Saver) Follow(total int64) rdb.Progress {
	l := &s.loading
	now := time.Now()
	l.mu.Lock()
	l.active, l.start, l.total, l.loaded, l.usedMem, l.logged = true, now, total, 0, 0, now
	l.mu.Unlock()
	return rdb.Progress{At: func(loaded int64, st *rdb.LoadStats) error {
		if s.opt.Ending != nil {
			if err := s.opt.Ending(); err != nil {
				return err
			}
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		l.loaded = loaded
		if st != nil {
			l.usedMem = st.Info.UsedMemory
		}
		if now := time.Now(); now.Sub(l.logged) >= logEvery {
			l.logged = now
			percent, eta := l.progress(now)
			line := fmt.Sprintf("Loading: %.0f%% done, about %d seconds to go", percent, eta)
			if st != nil {
				line += fmt.Sprintf(", %d keys so far", st.Keys)
			}
			s.opt.Log.Info(line)
		}
		return nil
	}, Done: func(st *rdb.LoadStats) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.active = false
		if st != nil {
			l.keys, l.expired, l.modules = st.Keys, st.Expired, st.Modules+st.ModuleAux
		}
	}}
}

// progress returns how much is loaded, in percent, and how many seconds the rest will
// take. If the size is unknown it uses the memory of the server that wrote the file,
// which is a rough estimate. The caller holds l.mu.
func (l *loadState) progress(now time.Time) (percent float64, eta int64) {
	total, most := l.total, 100.0
	if total <= 0 {
		total, most = l.usedMem, 99.99
	}
	if total <= 0 {
		return 0, 1
	}
	percent = min(float64(l.loaded)*100/float64(total), most)
	elapsed := now.Sub(l.start).Seconds()
	if elapsed < 1 || l.loaded == 0 {
		return percent, 1
	}
	return percent, max(int64(elapsed*float64(total-l.loaded)/float64(l.loaded)), 0)
}

// Reload saves the data set, empties it and loads it again (DEBUG RELOAD). Without save
// it loads the file as it is. Without flush the keys stay; then a key or a function
// library that is also in the file is an error or, with merge, is replaced by the file's.
func (s *Saver) Reload(save, flush, merge bool) error {
	e := s.opt.Engine
	prepare := s.survey // before the data is given up for the file
	if save {
		prepare = func() error { return s.SaveNow("the data set is being reloaded") }
	}
	return e.Reload(prepare, flush, func() error {
		var present [][]byte
		if s.opt.ClearFunctions != nil && (flush || merge) {
			if !flush {
				present = s.opt.Functions()
			}
			s.opt.ClearFunctions()
		}
		err := s.load(e.View().Replica, merge, nil, nil)
		for _, source := range present {
			s.opt.LoadFunction(source) // an error means that the file had one of that name
		}
		return err
	})
}
