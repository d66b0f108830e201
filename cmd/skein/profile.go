package main

import (
	"fmt"
	"os"
	"runtime/pprof"
)

// profiled calls run and returns its exit code. Unless path is empty, it writes there what the processors
// did meanwhile, for go tool pprof and for default.pgo.
func profiled(path string, run func() int) int {
	if path == "" {
		return run()
	}
	f, err := os.Create(path)
	if err == nil {
		defer f.Close()
		err = pprof.StartCPUProfile(f)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "skein: SKEIN_CPU_PROFILE:", err)
		return 1
	}
	defer pprof.StopCPUProfile()
	return run()
}
