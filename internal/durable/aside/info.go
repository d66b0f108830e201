package aside

import (
	"path/filepath"

	"github.com/skeindb/skein/internal/base/stats"
)

// Collect implements stats.Source.
func (k *Keeper) Collect(set *stats.Set) {
	if !set.Begin(stats.Persistence) {
		return
	}
	total := k.rdb.collect(set, "set_aside_rdb_") + k.aof.collect(set, "set_aside_aof_") + k.imports.collect(set, "set_aside_import_")
	set.Gauge("set_aside_bytes", stats.Bytes(total), "Size of the data files that the node has set aside.")
}

func (s *shelf) collect(set *stats.Set, prefix string) (size int64) {
	c := s.copy.Load()
	if c == nil {
		return 0
	}
	set.Gauge(prefix+"name", stats.String(filepath.Base(c.at.path)), "Name of the copy that was set aside, in dir.")
	set.Gauge(prefix+"reason", stats.String(c.Reason), "Why it was set aside.")
	set.Gauge(prefix+"time", stats.Seconds(c.Time.Unix()), "When it was set aside.")
	set.Gauge(prefix+"keys", stats.Int(c.Keys), "Keys in it, 0 if they were not counted.")
	set.Gauge(prefix+"bytes", stats.Bytes(c.Bytes), "Its size.")
	set.Gauge(prefix+"protected", stats.Flag(c.protected()), "Whether it stands for a large loss, and so stays on a full disk.")
	set.Gauge(prefix+"ttl", stats.Seconds(s.secondsLeft(c)), "Time until the node deletes it.")
	return c.Bytes
}
