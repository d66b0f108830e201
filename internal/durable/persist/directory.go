package persist

import (
	"errors"
	"io/fs"
	"syscall"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/disk"
)

// The first save may be an hour away, and a stop before it loses every write. So a node looks early
// whether it may create files.

// CheckDir returns an error if there are save points, and the process may not create a file in dir.
func CheckDir(fsys disk.FS, c *config.Config) error {
	if len(c.Save.Get()) == 0 {
		return nil
	}
	return Writable(fsys, c)
}

// Writable is CheckDir, whatever the save points are.
func Writable(fsys disk.FS, c *config.Config) error {
	// Under a name of its own, because a crash may have left a snapshot in the temporary file.
	probe, err := disk.Create(fsys, c.Path("write-test"), "", false)
	if err == nil {
		probe.Abort()
	}
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS) { // a full disk may pass
		return err
	}
	return nil
}

// WarnOfDir reports the result of CheckDir in the log and in INFO, where it stays until the next call or a successful save.
func (s *Saver) WarnOfDir() {
	err := CheckDir(s.opt.FS, s.opt.Config)
	s.dirForbidden.Store(err != nil)
	if err != nil {
		s.opt.Log.Warn("No snapshot can be saved, so a stop will lose all writes. Let this user write to the directory, change dir, or set save \"\"",
			"dir", s.opt.Config.Dir.Get(), "err", err)
	}
}
