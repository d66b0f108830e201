package server

import (
	"log/slog"

	"github.com/skeindb/skein/internal/base/procs"
	"github.com/skeindb/skein/internal/server/memlimit"
	"github.com/skeindb/skein/internal/server/process"
)

// chooseProcessors fits the number of processors to the limits on memory and open files, and returns what to log
// about that. It runs before the parts of a node are built, because network loops, allocator shards and counters
// are sized by that number.
func chooseProcessors(log *slog.Logger) (facts []any) {
	if procs.Count() == 1 { // no limit can lower that
		return []any{"processors", 1, "cores", 1, "limited_by", "cores"}
	}

	byFiles := process.ProcessorsFor(process.FileLimit())
	most, err := memlimit.Processors(byFiles)
	if err != nil {
		log.Warn("The memory limit of the control group cannot be read, so it does not limit the number of processors", "err", err)
	}
	cores := procs.Limit(most)

	reason := "memory"
	switch {
	case cores <= most:
		reason = "cores"
	case most == byFiles:
		reason = "open-files"
	}
	return []any{"processors", procs.Count(), "cores", cores, "limited_by", reason}
}
