package engine

import "github.com/skeindb/skein/internal/command/gate"

// Stall keeps all commands, even those without keys, from running until wait returns, as if
// the process got no CPU time. wait runs under the global lock. The caller holds no locks or, with
// global set, the global lock.
func (e *Engine) Stall(wait func(), global bool) {
	if !global {
		e.Store.LockGlobal() // before e.stall, the same order as for a caller that already holds it
		defer e.Store.UnlockGlobal()
	}
	e.stall.Lock()
	defer e.stall.Unlock()
	e.Gates.Set(gate.Asleep, true)
	defer e.Gates.Set(gate.Asleep, false)
	wait()
}

// waitStall returns once nobody stalls the engine.
func (e *Engine) waitStall() {
	e.stall.Lock()
	defer e.stall.Unlock()
}
