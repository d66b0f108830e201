package shutdown

import (
	"errors"
	"time"
)

// scriptPoll is how often a shutdown looks for scripts that keep it waiting.
const scriptPoll = 100 * time.Millisecond

// endScripts waits until all running commands have ended, which closes over. It ends
// scripts that take too long, except for those that have written something.
func (c *Coordinator) endScripts(over <-chan struct{}) {
	for told := false; ; {
		select {
		case <-over:
			return
		case <-time.After(scriptPoll):
		}
		if c.o.Engine.ScriptBusy() && !c.o.Scripts.KillOldest(c.o.Engine.Elapsed()-c.o.Config.BusyReplyThreshold.Get()) && !told {
			told = true
			c.o.Log.Warn("Waiting for a script that has written. SHUTDOWN NOSAVE aborts the script and discards its writes.")
		}
	}
}

// awaitCommands waits until all running commands have ended, which closes over. In a process
// of its own a node waits for scripts that do not end until somebody kills it. An embedded node cannot
// be killed, so it ends them: at once those that have written nothing, the others after
// shutdown-timeout, or at once if the node is killed.
func (c *Coordinator) awaitCommands(over <-chan struct{}) {
	if !c.o.Embedded {
		<-over
		return
	}
	patience := time.Duration(c.o.Config.ShutdownTimeout.Get()) * time.Second
	if c.ordered() {
		patience = 0
	}
	for began := time.Now(); ; {
		select {
		case <-over:
			return
		case <-time.After(scriptPoll):
		}
		if !c.o.Scripts.KillOldest(c.o.Engine.Elapsed()) && time.Since(began) >= patience && c.o.Scripts.CutOldest() {
			c.o.Log.Warn("A running script was aborted. The writes that it had already made are kept")
		}
	}
}

// flushPatience is how long SHUTDOWN NOSAVE waits for the append-only file while a script is stuck.
const flushPatience = 2 * time.Second

// flushBesideScript syncs the append-only file if it can. A rewrite that waits for the stuck
// script holds the file for ever; all acknowledged writes have reached the kernel even then.
func (c *Coordinator) flushBesideScript() {
	flushed := make(chan error, 1)
	go func() { flushed <- c.o.AOF.Flush() }() // ends with the process at the latest
	var err error
	select {
	case err = <-flushed:
	case <-time.After(flushPatience):
		err = errors.New("server: timed out waiting for fsync")
	}
	if err != nil {
		c.o.Log.Warn("The append-only file could not be synced to disk", "err", err)
	}
}
