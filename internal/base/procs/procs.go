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
	owned bool
	extra int // processors that are borrowed
}

// Own says whether the process only runs a server, which may then change the number of processors.
func Own(owned bool) {
	state.Lock()
	defer state.Unlock()
	state.owned = owned
}

// Count returns the number of processors, without borrowed ones.
func Count() int {
	state.Lock()
	defer state.Unlock()
	return runtime.GOMAXPROCS(0) - state.extra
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
	if state.extra == 0 && !Chosen() {
		runtime.SetDefaultGOMAXPROCS() // the system's limit may have changed
	} else {
		runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) - 1)
	}
}

// Refresh follows a change of the cores that the process may use.
func Refresh() {
	state.Lock()
	defer state.Unlock()
	if state.extra == 0 && !Chosen() { // otherwise Return does it
		runtime.SetDefaultGOMAXPROCS()
	}
}
