package command

// ErrBusy is the reply to a command that has given up waiting for a slow script.
const ErrBusy = "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE."

// LockSlot locks a slot for a command with OwnLocks, unless that holds the global lock. It returns
// false if a slow script keeps the slot, and the handler then replies ErrBusy.
func (c *Ctx) LockSlot(slot uint16) bool {
	return c.Global || c.DB.Store().LockUnless(slot, c.Env.Busy)
}

// UnlockSlot ends a LockSlot that has succeeded.
func (c *Ctx) UnlockSlot(slot uint16) {
	if !c.Global {
		c.DB.Store().Unlock(slot)
	}
}
