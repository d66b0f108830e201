package engine

import (
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/gate"
)

// DebugSubcommands returns the subcommands of DEBUG that act on the engine. freeze stops what runs
// beside commands, for DEBUG SLEEP. It is called under the global lock.
func (e *Engine) DebugSubcommands(freeze func() (thaw func())) []command.DebugSubcommand {
	return []command.DebugSubcommand{
		{Name: "SLEEP", Syntax: "<seconds>", Help: "Stop the whole node for a time. Decimals are allowed.",
			Run: func(c *command.Ctx) { e.debugSleep(c, freeze) }},
		{Name: "REPLICATE", Syntax: "<command> [<arg> ...]", Help: "Send a command to the replicas and the append-only file without running it.",
			Run: func(c *command.Ctx) {
				c.Propagate(c.Argv[2:]...)
				c.OK()
			}},
		command.DebugSwitch("SET-ACTIVE-EXPIRE", "With 0, keys and hash fields expire only when they are accessed.", func(on bool) {
			l := *e.Env.Limits()
			l.ActiveExpire = on
			e.Env.SetLimits(&l)
		}),
		command.DebugSwitch("SET-DISABLE-DENY-SCRIPTS", "With 1, scripts may call commands that are otherwise forbidden there.", e.AnyInScripts.Store),
		command.DebugSwitch("SET-SKIP-CHECKSUM-VALIDATION", "With 1, RESTORE accepts payloads with a wrong checksum.", e.Env.AnyChecksum.Store),
	}
}

func (e *Engine) debugSleep(c *command.Ctx, freeze func() (thaw func())) {
	seconds, _ := command.ParseFloat(c.Arg(2)) // as in Redis, text that is not a number counts as 0
	e.Sleep(func() {
		defer freeze()()
		time.Sleep(time.Duration(max(seconds, 0) * float64(time.Second)))
	}, c.Global)
	c.OK()
}

// Sleep keeps all commands, even those without keys, from running until wait returns, as if
// the process got no CPU time. wait runs under the global lock. The caller holds no locks or, with
// global set, the global lock.
func (e *Engine) Sleep(wait func(), global bool) {
	if !global {
		e.Store.LockGlobal() // before e.sleeping, the same order as for a caller that already holds it
		defer e.Store.UnlockGlobal()
	}
	e.sleeping.Lock()
	defer e.sleeping.Unlock()
	e.Gates.Set(gate.Asleep, true)
	defer e.Gates.Set(gate.Asleep, false)
	wait()
}

// awaitWaking returns once Sleep has ended.
func (e *Engine) awaitWaking() {
	e.sleeping.Lock()
	defer e.sleeping.Unlock()
}
