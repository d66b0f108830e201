package process

import (
	"os"
	"strconv"
	"strings"
	"unsafe"
)

// titleArea returns the memory from which the system reads this process's command line, nil
// if it cannot be found. The arguments are there one after another, followed by the
// environment. Go's os.Args point into it, so titleArea replaces them with copies first; a
// caller that has kept parts of them must have copied them. The runtime has copied the
// environment. Source: proc_pid_stat(5), arg_start and env_end. If the byte at the end of
// the arguments is not zero, the kernel also reads what follows.
func titleArea() []byte {
	if len(os.Args) == 0 || os.Args[0] == "" {
		return nil
	}
	stat, err := os.ReadFile("/proc/self/stat")
	if err != nil {
		return nil
	}
	_, rest, _ := strings.Cut(string(stat), ") ") // the name may contain anything; field 3 comes next
	f := strings.Fields(rest)
	if len(f) < 49 {
		return nil
	}
	field := func(n int) uint64 {
		v, _ := strconv.ParseUint(f[n-3], 10, 64)
		return v
	}
	argStart, argEnd, envStart, envEnd := field(48), field(49), field(50), field(51)
	first := unsafe.StringData(os.Args[0])
	if uint64(uintptr(unsafe.Pointer(first))) != argStart || argEnd <= argStart {
		return nil // another loader has put them elsewhere
	}
	end := argEnd
	if envStart == argEnd && envEnd > envStart {
		end = envEnd
	}
	for i, a := range os.Args {
		os.Args[i] = strings.Clone(a)
	}
	return unsafe.Slice(first, end-argStart)
}
