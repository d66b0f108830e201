package persist

import (
	"time"

	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/data/rdb"
)

// Collect implements stats.Source.
func (s *Saver) Collect(set *stats.Set) {
	if !set.Begin(stats.Persistence) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.opt.Data.Progress.Status()
	done, total := s.e.Store.SnapshotProgress()
	current := int64(-1)
	if s.running {
		current = int64(s.opt.Now().Sub(s.began) / time.Second)
	}
	set.Gauge("loading", stats.Flag(l.Loading), "1 while the node is loading its data.")
	set.Gauge("async_loading", stats.Flag(s.e.Gates.Closed(gate.AsyncLoading)), "1 while a replica serves its old data and loads a full sync.")
	set.Gauge("current_fork_perc", stats.Float(100*float64(done)/float64(max(total, 1)), 2), "Progress of the running snapshot, in percent.")
	set.Gauge("current_save_keys_processed", stats.Int(done), "Keys that the running snapshot has written.")
	set.Gauge("current_save_keys_total", stats.Int(total), "Keys in the running snapshot.")
	set.Gauge("rdb_changes_since_last_save", stats.Int(s.e.Dirty()), "Changes since the last save.")
	set.Gauge("rdb_bgsave_in_progress", stats.Flag(s.running || s.opt.Data.Sending.Load()), "1 during a background save.")
	set.Gauge("rdb_last_save_time", stats.Seconds(s.lastSave.Load()), "When the data set was last saved.")
	set.Gauge("rdb_last_bgsave_status", stats.State(s.failures == 0, "ok", "err"), "Whether the last background save succeeded.")
	set.Gauge("rdb_last_bgsave_time_sec", stats.Seconds(s.lastTook/time.Second), "Duration of the last background save.")
	set.Gauge("rdb_current_bgsave_time_sec", stats.Seconds(current), "Duration of the running background save, or -1 if none is running.")
	set.Gauge("rdb_version_needed", stats.Int(rdb.NeededVersion(s.e.Store)), "The oldest version of the RDB format that holds the present data.")
	set.Counter("rdb_saves", stats.Int(s.tries), "Saves of the data set.")
	set.Gauge("rdb_saves_consecutive_failures", stats.Int(s.failures), "Background saves that have failed since the last successful save.")
	set.Gauge("rdb_last_load_keys_expired", stats.Int(l.Expired), "Expired keys in the last file loaded.")
	set.Gauge("rdb_last_load_keys_loaded", stats.Int(l.Keys), "Keys that were loaded from the last snapshot.")
	set.Gauge("rdb_last_load_module_data_skipped", stats.Int(l.ModuleDataSkipped), "Items of module data left out of the last file loaded.")
	if s.dirForbidden.Load() {
		set.Gauge("skein_dir_not_writable", stats.Flag(true), "1 if there are save points, and the server may not create files in dir.")
	}
	if l.Loading {
		set.Gauge("loading_start_time", stats.Seconds(l.Start.Unix()), "When the load began.")
		set.Gauge("loading_total_bytes", stats.Bytes(l.TotalBytes), "Size of what is being loaded.")
		set.Gauge("loading_rdb_used_mem", stats.Bytes(l.UsedMemory), "Memory use of the server that wrote the file.")
		set.Gauge("loading_loaded_bytes", stats.Bytes(l.LoadedBytes), "Bytes loaded so far.")
		set.Gauge("loading_loaded_perc", stats.Float(l.Percent, 2), "Progress of the load, in percent.")
		set.Gauge("loading_eta_seconds", stats.Seconds(l.ETASeconds), "Estimated time until the load ends.")
		if l.LastChange.ID != "" {
			set.Text("skein_loading_replid", l.LastChange.ID)
			set.Gauge("skein_loading_change_offset", stats.Int(l.LastChange.Offset), "Replication offset of the last change in the files that are being loaded.")
		}
	}
}
