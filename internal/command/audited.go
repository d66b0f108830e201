package command

// Shown returns the arguments of a call that the log may have, from the command's name on, or nil if the call changes nothing.
type Shown func(argv [][]byte) [][]byte

// AllArgs is the Shown of a command without secrets.
func AllArgs(argv [][]byte) [][]byte { return argv }

// FirstArgs returns the Shown of a command that may have secrets or data after n arguments, counting its name.
func FirstArgs(n int) Shown {
	return func(argv [][]byte) [][]byte { return argv[:min(n, len(argv))] }
}

// Audited returns Spec.Run for a command that flushes or swaps data, or changes users, settings, functions or the cluster.
// A call that succeeds is passed to Env.Audit.
func Audited(shown Shown, run func(*Ctx)) func(*Ctx) {
	return func(c *Ctx) {
		run(c)
		if c.Failed {
			return
		}
		if argv := shown(c.Argv); argv != nil {
			c.Audit(argv)
		}
	}
}

// Audit is Audited for a command that may fail, or end the node, after it has taken effect. Call it once the effect is certain.
func (c *Ctx) Audit(shown [][]byte) { c.AuditLater(shown)() }

// AuditLater is Audit for a command whose effect is certain only after its handler has returned. Any goroutine may call record.
func (c *Ctx) AuditLater(shown [][]byte) (record func()) {
	if c.Env.Audit == nil {
		return func() {}
	}
	return c.Env.Audit(c, shown)
}

// Audited applies the function of that name to the command.
func (s *Spec) Audited(shown Shown) *Spec {
	s.Run = Audited(shown, s.Run)
	return s
}
