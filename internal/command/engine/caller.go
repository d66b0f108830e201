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
func (x *executor) AsCaller(run func() (errText string)) (errText string) {
	who, c := x.caller(), &x.ctx
	if who == nil || who.Vouched {
		return run()
	}
	spec := x.e.Table.Written(who.Argv)
	if who.Account == nil || spec == nil {
		return errNoAuth
	}
	become := func(user string, account Account, db int, spec *command.Spec, argv [][]byte) {
		x.shown.mu.Lock()
		x.login.user, x.login.account = user, account
		x.shown.mu.Unlock()
		x.dbIndex, c.Spec, c.Argv = db, spec, argv
		x.fixRights()
	}
	defer become(x.login.user, x.login.account, x.dbIndex, c.Spec, c.Argv)
	become(who.Account.Name(), who.Account, who.DB, spec, who.Argv)
	errText = x.lacks(spec, who.Argv)
	if errText != "" {
		return errText
	}
	return run()
}

// Origin returns the address and the name of the application whose command is running.
func (x *executor) Origin() (addr, name string) {
	if who := x.caller(); who != nil && x.ctx.Spec != nil && x.ctx.Spec.Flags&command.OwnLocks != 0 {
		return who.Addr, who.Name
	}
	if x.forwarded() {
		if id, addr, name := x.Dispatcher().Origin(); id != 0 {
			return addr, name
		}
	}
	return x.conn.RemoteAddr(), x.Name()
}

// Account returns the session's user. Only the session's goroutine calls it.
func (cl *Client) Account() Account { return cl.login.account }
