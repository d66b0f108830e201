package engine

// Stall keeps all commands, even those without keys, from running until wait returns, as if
// the process got no CPU time. freeze and thaw, if not nil, are called at its start and end, for what
// runs beside the commands (the bus, replication). The caller holds no locks or, with global
// set, the global lock.
func (e *Engine) Stall(wait func(), global bool, freeze, thaw func()) {
	if !global {
		e.Store.LockGlobal() // first, as for a caller that has it already
		defer e.Store.UnlockGlobal()
	}
	e.stall.Lock()
	defer e.stall.Unlock()
	e.gates.Or(GateStall)
	defer e.gates.And(^uint32(GateStall))
	if freeze != nil {
		freeze()
	}
	wait()
	if thaw != nil {
		thaw()
	}
}

// waitStall returns once nobody stalls the engine.
func (e *Engine) waitStall() {
	e.stall.Lock()
	defer e.stall.Unlock()
}
