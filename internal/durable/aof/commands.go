package aof

import (
	"time"

	"github.com/skeindb/skein/internal/command"
)

// Specs returns the commands that control the log.
func (a *AOF) Specs() []*command.Spec {
	return []*command.Spec{{Name: "bgrewriteaof", Group: command.Server, Since: "1.0.0", Arity: 1, Complexity: "O(1)",
		Summary: "Rewrites the append-only file in the background.",
		Flags:   command.Session | command.Admin | command.NoScript | command.NoAsyncLoading, Run: a.bgrewrite}}
}

func (a *AOF) bgrewrite(c *command.Ctx) {
	saving := a.o.Saver.Running()
	a.mu.Lock()
	defer a.mu.Unlock()
	ctl := &a.ctl
	switch {
	case ctl.underWay():
		c.Error("ERR Background append only file rewriting already in progress")
	case saving || a.e.Store.Incomplete():
		ctl.scheduled = true
		c.Simple("Background append only file rewriting scheduled")
	default:
		ctl.wanted, ctl.next = true, time.Time{}
		a.kick(a.kickCtl)
		if !c.MayBlock { // it waits for the rest of the transaction
			c.Simple("Background append only file rewriting scheduled")
			return
		}
		c.Simple("Background append only file rewriting started")
	}
}

// Rewriting reports whether a rewrite is in progress or about to begin.
func (a *AOF) Rewriting() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.ctl.underWay()
}
