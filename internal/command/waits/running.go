package waits

import "time"

// This file names a command that others wait for, while it still runs. To spare the hot path, that is possible only for
// scripts and for commands that have all locks.

// running is a command that has all locks.
type running struct {
	Holder
	began int64
}

// HoldAll records that a command has got all locks. It returns the function to call at the command's end.
func (l *Ledger) HoldAll(h Holder) (end func()) {
	r := &running{h, l.now()}
	l.holdsAll.Store(r)
	return func() { l.holdsAll.CompareAndSwap(r, nil) }
}

// nameRunning completes a Delay of clients that still wait for locks.
func (l *Ledger) nameRunning(d *Delay) {
	if l.ScriptRunning != nil {
		if sender, ok := l.ScriptRunning(d.Mean / 2); ok {
			d.By.Name, d.Holder = Script, sender
			return
		}
	}
	if r := l.holdsAll.Load(); r != nil {
		if ran := time.Duration(l.now() - r.began); ran >= d.Mean/2 {
			d.Holder = r.Holder
			d.Holder.Ran = ran
		}
	}
}
