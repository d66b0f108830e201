package engine

import "github.com/skeindb/skein/internal/command"

// Caller is a client of another node, for which an internal connection sends its next command.
type Caller struct {
	Account    Account // its user on this node; nil if this node does not admit it
	Vouched    bool    // only the other node checks its rights
	Addr, Name string
	DB         int
	Argv       [][]byte // the beginning of its own command
}

// SetCaller names the client of the session's next command.
func (cl *Client) SetCaller(c Caller) {
	c.Argv = copyArgs(c.Argv)
	cl.login.internal.caller = &c
}

func (cl *Client) caller() *Caller {
	if !cl.IsInternal() {
		return nil
	}
	return cl.login.internal.caller
}

// AsCaller calls run as if the caller's own command were running here, or returns why that is refused. Older
// nodes name no caller, and have checked its rights themselves.
func (s *Session) AsCaller(run func() (errText string)) (errText string) {
	who, c := s.caller(), &s.ctx
	if who == nil || who.Vouched {
		return run()
	}
	spec := s.e.Table.Written(who.Argv)
	if who.Account == nil || spec == nil {
		return errNoAuth
	}
	become := func(user string, account Account, db int, spec *command.Spec, argv [][]byte) {
		s.shown.mu.Lock()
		s.login.user, s.login.account = user, account
		s.shown.mu.Unlock()
		s.dbIndex, c.Spec, c.Argv = db, spec, argv
		s.fixRights()
	}
	defer become(s.login.user, s.login.account, s.dbIndex, c.Spec, c.Argv)
	become(who.Account.Name(), who.Account, who.DB, spec, who.Argv)
	if errText = s.lacks(spec, who.Argv); errText != "" {
		return errText
	}
	return run()
}

// Origin returns the address and the name of the application whose command is running.
func (s *Session) Origin() (addr, name string) {
	if who := s.caller(); who != nil && s.ctx.Spec != nil && s.ctx.Spec.Flags&command.OwnLocks != 0 {
		return who.Addr, who.Name
	}
	if s.forwarded() {
		if id, addr, name := s.Dispatcher().Origin(); id != 0 {
			return addr, name
		}
	}
	return s.conn.RemoteAddr(), s.Name()
}

// Account returns the session's user. Only the session's goroutine calls it.
func (cl *Client) Account() Account { return cl.login.account }
