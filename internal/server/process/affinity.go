package process

import (
	"fmt"
	"log/slog"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/procs"
)

// ParseCPUs reads a list of processors such as "0-7:2,9": ranges, with an optional step.
func ParseCPUs(list string) (cpus []int, err error) {
	fail := fmt.Errorf("server: list of processors %q: want numbers and ranges such as 0-7:2,9", list)
	for part := range strings.SplitSeq(list, ",") {
		part, stride, stepped := strings.Cut(strings.TrimSpace(part), ":")
		first, last, isRange := strings.Cut(part, "-")
		if !isRange {
			last = first
		}
		from, err1 := strconv.Atoi(first)
		to, err2 := strconv.Atoi(last)
		step := 1
		if stepped {
			if step, err = strconv.Atoi(stride); err != nil {
				return nil, fail
			}
		}
		if err1 != nil || err2 != nil || from < 0 || to < from || to >= maxCPUs || step < 1 {
			return nil, fail
		}
		for n := from; n <= to; n += step {
			cpus = append(cpus, n)
		}
	}
	return cpus, nil
}

const maxCPUs = 1024 // the size of the system's default set

// SetAffinity applies server_cpulist: the threads of the process run only on these
// processors, and the number of threads that run Go code is the number of processors.
func SetAffinity(cfg *config.Config, log *slog.Logger) {
	list := cfg.ServerCPUList.Get()
	if list == "" {
		return
	}
	cpus, err := ParseCPUs(list)
	if err == nil {
		err = setAffinity(cpus)
	}
	if err != nil {
		log.Warn("server_cpulist has no effect", "err", err)
		return
	}
	procs.Refresh()
}
