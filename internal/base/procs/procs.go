// Package procs is the only place that changes GOMAXPROCS. Its state is global, since that number belongs
// to the process. It changes nothing in a program that only embeds a server.
package procs

import (
	"os"
	"runtime"
	"sync"
)

var state struct {
	sync.Mutex
	owned  bool
	extra  int  // processors that are borrowed
	limit  int  // see Limit; 0: none
	capped bool // GOMAXPROCS was lowered to the limit, and no longer follows the runtime's default
}

// Own says whether the process only runs a server, which may then change the number of processors.
func Own(owned bool) {
	state.Lock()
	defer state.Unlock()
	state.owned = owned
}

// Limit bounds Count, and GOMAXPROCS too if the process is owned. Call it before anything is sized by Count.
// It returns the number of processors that the runtime had before.
func Limit(most int) (available int) {
	state.Lock()
	defer state.Unlock()
	available = runtime.GOMAXPROCS(0) - state.extra
	state.limit = most
	applyLimit()
	return available
}

// Count returns the number of processors by which a server sizes itself. It leaves out borrowed ones.
func Count() int {
	state.Lock()
	defer state.Unlock()
	n := runtime.GOMAXPROCS(0) - state.extra
	if state.limit > 0 {
		return min(n, state.limit)
	}
	return n
}

// Chosen reports whether the user has set the number of processors.
func Chosen() bool { return os.Getenv("GOMAXPROCS") != "" }

// Borrow adds a processor for a goroutine that is about to sleep on one, and reports whether it has. Return
// takes it away again. Each stops the world for some 20 microseconds.
func Borrow() bool {
	state.Lock()
	defer state.Unlock()
	if state.owned {
		state.extra++
		runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + 1)
	}
	return state.owned
}

// Return undoes a Borrow that has succeeded.
func Return() {
	state.Lock()
	defer state.Unlock()
	state.extra--
	if state.extra == 0 && !Chosen() && !state.capped {
		useDefault() // the system's limit may have changed
	} else {
		runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) - 1)
	}
}

// Refresh follows a change of the cores that the process may use.
func Refresh() {
	state.Lock()
	defer state.Unlock()
	state.capped = false
	if state.extra == 0 && !Chosen() { // otherwise Return does it
		useDefault()
	}
}

// useDefault goes back to the runtime's choice, within the limit. The caller holds the lock.
func useDefault() {
	runtime.SetDefaultGOMAXPROCS()
	applyLimit()
}

// applyLimit lowers GOMAXPROCS to the limit. The caller holds the lock.
func applyLimit() {
	most := state.limit + state.extra
	if state.owned && state.limit > 0 && runtime.GOMAXPROCS(0) > most {
		state.capped = true
		runtime.GOMAXPROCS(most)
	}
}
