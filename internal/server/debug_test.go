package server

import "testing"

// Goal: the subcommands that the parts declare are dispatched, and DEBUG HELP says which do nothing.
func TestDebugSubcommands(t *testing.T) {
	start(t, serverCommand).expect(t, `
		SET k v ~> OK
		DEBUG HELP => \+JMAP \S+ \S+ \+ +No effect.*\+LOADAOF \+ +Flush.*\+RELOAD .*\+SLEEP <seconds>
		DEBUG reload nosuch => only supports
		DEBUG RELOAD => ^\+OK
		DEBUG PAUSE-CRON 0 => ^\+OK
		DEBUG PAUSE-CRON => wrong number of arguments for 'PAUSE-CRON'
		DEBUG REPL-PAUSE clear => ^\+OK
		DEBUG REPL-PAUSE nosuch => unknown subcommand
		DEBUG DISABLE-CLUSTER-RANDOM-PING 1 => ^\+OK
		DEBUG CLUSTERLINK KILL to x => only available for cluster mode
		DEBUG SLOTMIGRATION PREVENT-PAUSE 1 => unknown subcommand`)
}
