package stalls

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"time"

	"github.com/skeindb/skein/test/bench/rig"
)

// A cause holds up a node for about stallTime.
type cause struct {
	name string
	// prepare runs before the load begins. The stall returns when it is over.
	prepare func(r *rig.Rig, n nodes) (stall func())
}

var (
	// Redis stops the clock for a script, so the script counts instead.
	slowScript = cause{"script", func(_ *rig.Rig, n nodes) func() {
		const trial = 10_000_000
		count := func(to int64) { n.owner.Do("EVAL", fmt.Sprintf("for i = 1, %d do end", to), "1", hotKey) }
		began := time.Now()
		count(trial)
		to := trial * int64(stallTime) / int64(time.Since(began))
		return func() { count(to) }
	}}

	clientPause = cause{"pause", func(_ *rig.Rig, n nodes) func() {
		return func() {
			n.owner.Do("CLIENT", "PAUSE", strconv.FormatInt(stallTime.Milliseconds(), 10), "WRITE")
			time.Sleep(stallTime)
		}
	}}

	stoppedReplica = cause{"replica", func(_ *rig.Rig, n nodes) func() {
		return func() {
			rig.Check(syscall.Kill(n.other.PID, syscall.SIGSTOP))
			time.Sleep(stallTime)
			rig.Check(syscall.Kill(n.other.PID, syscall.SIGCONT))
		}
	}}

	// strace holds each fsync of the server until it detaches.
	slowDisk = cause{"disk", func(r *rig.Rig, n nodes) func() {
		strace := rig.Must(exec.LookPath("strace"))
		return func() {
			p := r.Spawn("", strace, "-f", "-p", strconv.Itoa(n.owner.PID), "-e", "trace=fsync,fdatasync", "-e", "inject=fsync,fdatasync:delay_enter=60s")
			time.Sleep(stallTime)
			status := rig.Must(os.ReadFile(fmt.Sprintf("/proc/%d/status", n.owner.PID)))
			if rig.NumberAfter(string(status), "TracerPid:") == 0 {
				rig.Check(fmt.Errorf("strace cannot attach to process %d; run the benchmark as root", n.owner.PID))
			}
			p.Kill()
		}
	}}
)
