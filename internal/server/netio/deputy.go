package netio

// deputy polls for a loop while the loop's own goroutine for that runs a Handler, which waits. It is a poller
// that has the loop's poller as its only descriptor, so nothing is woken unless a request comes meanwhile. A nil
// deputy does nothing.
type deputy struct {
	poller *poller
	of     int  // the descriptor of the loop's poller
	on     bool // guarded by the loop's lock
}

// newDeputy returns nil if the system refuses.
func newDeputy(l *loop) *deputy {
	p, err := newPoller()
	if err != nil {
		return nil
	}
	if p.add(l.poller.fd, 0) != nil {
		p.close()
		return nil
	}
	l.watcher.Go(func() {
		p.watch(func() {
			var room [1]report
			p.take(room[:])
			l.poll()
		})
	})
	return &deputy{poller: p, of: l.poller.fd}
}

// standIn begins or ends the deputy's duty.
func (d *deputy) standIn(on bool) {
	if d == nil || d.on == on {
		return
	}
	d.on = on
	var ev events
	if on {
		ev = readable
	}
	d.poller.change(d.of, ev)
}

func (d *deputy) unwatch() {
	if d != nil {
		d.poller.unwatch()
	}
}

func (d *deputy) close() {
	if d != nil {
		d.poller.close()
	}
}
