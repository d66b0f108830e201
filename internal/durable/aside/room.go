package aside

import (
	"fmt"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/base/disk"
)

// A copy takes room that Redis would not need. So an ordinary copy is deleted when a write finds the disk full, and
// the write goes on. Nothing is predicted: the size of the next file is unknown, and other programs use the disk too.

// Some file systems free the blocks of a file in the background. Writes are repeated for freeingTime after a
// deletion, before another copy has to go.
const (
	freeingTime  = time.Second
	freeingPause = 20 * time.Millisecond
)

// room serializes MakeRoom. Its lock comes before that of a shelf.
type room struct {
	mu      sync.Mutex
	freedAt time.Time // by the real clock
}

// MakeRoom implements disk.MakeRoom. It deletes a copy that is not protected. Otherwise it adds those that stay to the error.
// A copy on another file system is no help, so it is neither deleted nor named.
func (k *Keeper) MakeRoom(full error) error {
	k.room.mu.Lock()
	defer k.room.mu.Unlock()
	if time.Since(k.room.freedAt) < freeingTime {
		time.Sleep(freeingPause)
		return nil
	}

	shelves := []*shelf{&k.imports, &k.rdb, &k.aof}
	for _, s := range shelves {
		if s.giveWay(full) {
			k.room.freedAt = time.Now()
			return nil
		}
	}
	for _, s := range shelves {
		if c := s.copy.Load(); c.protected() && !disk.IsElsewhere(full, c.at.dir) {
			full = fmt.Errorf("%w. %s takes %d bytes, and is kept because it may be the only copy of many keys. To free its room, move it to another disk or delete it", full, c.at.path, c.Bytes)
		}
	}
	return full
}

// giveWay deletes the copy unless it is protected or on another disk, and reports whether it has done so.
func (s *shelf) giveWay(full error) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forgetIfGone()
	c := s.copy.Load()
	return c != nil && !c.protected() && !disk.IsElsewhere(full, c.at.dir) && s.discard(c, "the disk is full")
}

func (k *Keeper) logNoRoom(n *note, err error) {
	k.o.Log.Warn("The old data is not set aside, because the disk is full", "reason", n.Reason, "keys", n.Keys, "err", err)
}
