// Package testlimit says how much a unit test does and how long it waits, so that the tests are
// quick by default and their results do not depend on the machine's speed.
package testlimit

import (
	"os"
	"syscall"
	"testing"
	"time"
)

// Patience is the deadline for something that must happen. Only a failing test waits that long.
const Patience = 2 * time.Minute

// Short reports whether a test uses fewer seeds, rounds or keys. That is the default, also without
// -short. SKEIN_FULL=1, which "make unit LONG=1" sets, selects the full sizes.
func Short() bool { return testing.Short() || os.Getenv("SKEIN_FULL") == "" }

// CPUTime returns the processor time that this process has used. Tests compare costs by it, because
// it does not advance while other programs run.
func CPUTime() time.Duration {
	var u syscall.Rusage
	syscall.Getrusage(syscall.RUSAGE_SELF, &u) // cannot fail with these arguments
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
