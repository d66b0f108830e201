package rdb

import "time"

// Delay slows a load or a save down by a time for each key (key-load-delay,
// rdb-key-save-delay), so that tests have time to look at what a server does meanwhile.
type Delay struct {
	PerKey func() time.Duration // may change at any time; nil: no delay

	owed time.Duration
}

// On reports whether there is a delay now.
func (d *Delay) On() bool { return d.PerKey != nil && d.PerKey() > 0 }

// Keys is called after n more keys. It sleeps when the delay owed is long enough for an
// exact sleep, and calls between meanwhile. It returns the error of between.
func (d *Delay) Keys(n int, between func() error) error {
	if d.PerKey == nil {
		return nil
	}
	per := d.PerKey()
	if per <= 0 {
		d.owed = 0
		return nil
	}
	d.owed += time.Duration(n) * per
	for d.owed >= time.Millisecond && d.PerKey() > 0 { // stops at once when the delay is set to 0
		step := min(d.owed, 50*time.Millisecond)
		time.Sleep(step)
		d.owed -= step
		if err := between(); err != nil {
			return err
		}
	}
	return nil
}
