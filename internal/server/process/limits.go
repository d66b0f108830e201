package process

import (
	"fmt"
	"io"
	"log/slog"
	"math"
	"os"
	"strconv"
	"strings"
	"syscall"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/connlimit"
	"github.com/skeindb/skein/internal/base/procs"
	"github.com/skeindb/skein/internal/server/netio"
)

// reservedFiles returns the file descriptors for everything but clients and other nodes: files,
// listeners, what serves the clients, and a few connections that have yet to log in.
func reservedFiles(limit int) int64 {
	return int64(connlimit.ReserveFor(limit, 0).Total + netio.FilesPerProcessor*min(procs.Count(), ProcessorsFor(limit)))
}

// ProcessorsFor returns how many processors a limit on open files has room for. Their network loops get an eighth of it.
func ProcessorsFor(fileLimit int) int { return max(fileLimit/8/netio.FilesPerProcessor, 2) }

// FileLimit returns the present limit on open files.
func FileLimit() int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return 1024 // as RaiseFileLimit assumes, and logs
	}
	return int(min(limit.Cur, math.MaxInt32))
}

// RaiseFileLimit raises the limit of file descriptors to what maxclients needs, or lowers
// maxclients to what the system grants.
func RaiseFileLimit(cfg *config.Config, log *slog.Logger) {
	clients := cfg.MaxClients.Get()
	want := uint64(clients + reservedFiles(math.MaxInt))
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		log.Warn("Unable to obtain the current NOFILE limit, assuming 1024 and setting the max clients configuration accordingly.", "err", err)
		limit.Cur = 1024
	}
	if limit.Cur >= want {
		return
	}
	old := limit.Cur
	raised := syscall.Rlimit{Cur: want, Max: max(limit.Max, want)}
	err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &raised)
	if err != nil && limit.Max > old { // without root, only up to the hard limit
		raised = syscall.Rlimit{Cur: min(limit.Max, want), Max: limit.Max}
		if syscall.Setrlimit(syscall.RLIMIT_NOFILE, &raised) == nil {
			limit.Cur = raised.Cur
		}
	}
	if err == nil {
		log.Info(fmt.Sprintf("Increased maximum number of open files to %d (it was originally set to %d).", want, old))
		return
	}
	fit := max(int64(limit.Cur)-reservedFiles(int(limit.Cur)), 1)
	if fit >= clients {
		return
	}
	log.Warn(fmt.Sprintf("You requested maxclients of %d requiring at least %d max file descriptors.", clients, want))
	log.Warn(fmt.Sprintf("Server can't set maximum open files to %d because of OS error: %s.", want, config.Strerror(err)))
	log.Warn(fmt.Sprintf("Current maximum open files is %d. maxclients has been reduced to %d to compensate for low ulimit. If you need higher maxclients increase 'ulimit -n'.", limit.Cur, fit))
	if err := cfg.Assign("maxclients", strconv.FormatInt(fit, 10)); err != nil {
		panic(err)
	}
}

// CheckSystem looks for system settings that harm this server, and returns the exit code.
// It skips those that Redis checks because it forks.
func CheckSystem(out io.Writer) int {
	code := 0
	report := func(name string, bad bool, advice string) {
		if !bad {
			fmt.Fprintf(out, "[%s]...OK\n", name)
			return
		}
		fmt.Fprintf(out, "[%s]...WARNING:\n%s\n", name, advice)
		code = 1
	}
	word := func(path string) string {
		b, _ := os.ReadFile(path) // a system without this file does not have the problem
		return strings.TrimSpace(string(b))
	}
	report("overcommit", word("/proc/sys/vm/overcommit_memory") == "2",
		"vm.overcommit_memory is 2 (strict): only a small address range can be reserved for data. Set it to 0 or 1, or set memory-reserve.")
	report("THP", strings.Contains(word("/sys/kernel/mm/transparent_hugepage/enabled"), "[always]"),
		"Transparent huge pages are always on: freed memory may stay resident. Use madvise: echo madvise > /sys/kernel/mm/transparent_hugepage/enabled")
	somaxconn, err := strconv.Atoi(word("/proc/sys/net/core/somaxconn"))
	report("somaxconn", err == nil && somaxconn < 511,
		"net.core.somaxconn is below 511: bursts of new connections wait for a second or are refused.")
	return code
}
