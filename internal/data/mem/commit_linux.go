package mem

import (
	"fmt"
	"math"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// Commitable returns how much address space all processes together may still take. strict
// reports whether the system limits that at all: with strict accounting (proc(5),
// overcommit_memory) it counts address space, used or not.
func Commitable() (n int64, strict bool) {
	mode, err := os.ReadFile("/proc/sys/vm/overcommit_memory")
	if err != nil || strings.TrimSpace(string(mode)) != "2" {
		return 0, false
	}
	info, err := os.ReadFile("/proc/meminfo")
	return commitable(string(info)), err == nil
}

// commitable returns what /proc/meminfo, whose text is info, says is left.
func commitable(info string) int64 {
	var limit, committed int64
	for line := range strings.Lines(info) {
		fmt.Sscanf(line, "CommitLimit: %d kB", &limit)
		fmt.Sscanf(line, "Committed_AS: %d kB", &committed)
	}
	return max(limit-committed, 0) << 10
}

// Mappable returns how much more address space this process may map under ulimit -v and
// ulimit -d. limited reports whether either is set.
func Mappable() (n int64, limited bool) {
	var total, data, skip int64 // pages; see proc_pid_statm(5)
	text, _ := os.ReadFile("/proc/self/statm")
	fmt.Sscan(string(text), &total, &skip, &skip, &skip, &skip, &data)
	n = math.MaxInt64
	for resource, pages := range map[int]int64{unix.RLIMIT_AS: total, unix.RLIMIT_DATA: data} {
		var l unix.Rlimit
		if unix.Getrlimit(resource, &l) == nil && l.Cur < math.MaxInt64 {
			n, limited = min(n, max(int64(l.Cur)-pages*int64(os.Getpagesize()), 0)), true
		}
	}
	return n, limited
}
