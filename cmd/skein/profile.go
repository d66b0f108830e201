package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"runtime"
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

// withMutexProfile calls run and returns its exit code. Unless path is empty, it then writes there how long
// goroutines have waited for each lock, for go tool pprof.
func withMutexProfile(path string, run func() int) int {
	if path == "" {
		return run()
	}
	runtime.SetMutexProfileFraction(1)
	code := run()
	var profile bytes.Buffer
	if err := errors.Join(pprof.Lookup("mutex").WriteTo(&profile, 0), os.WriteFile(path, profile.Bytes(), 0o644)); err != nil {
		fmt.Fprintln(os.Stderr, "skein: SKEIN_MUTEX_PROFILE:", err)
		return 1
	}
	return code
}
