// Package fault tests whole Skein clusters under faults. Complete nodes run in one process, on
// a virtual clock, an in-memory network and disks that lose unsynced data. A Schedule says what
// happens to them and when; clients read and write all the while, and checks compare what they
// see with what the documentation promises. docs/dev/fault-test.md is the user's guide.
//
// Reading order:
//
//	schedule.go  the text format          generate.go  a seed's schedule
//	run.go       one run, start to end    runner.go    a process for each run, and shrinking
//	node.go      a node's life            disk.go      its disk and files
//	steps.go     faults                   operator.go  operator actions
//	move.go      slot migrations          trigger.go   faults at their points
//	interrupt.go such faults for a seed   handover.go  what a migration promises
//	client.go    a cluster client         workload.go  what clients send
//	monitor.go   who leads, and why       holdings.go  which writes each node must have
//	losses.go    which writes a new primary may lack
//	ledger.go    which writes were lost   refusal.go   checks of error replies
//	recovery.go  the end of a run         timeline.go  the report
//	sharing.go   shared users and functions
//	safe.go      rules of safe writes     observers.go what clients see of them
//	linear.go    linearizability          backup.go    backups and restores
//	hold.go      phases that take time    crossing.go  each event in each phase
//	proxy.go     clients of the proxy port
//	models.go    six kinds of them        modelchecks.go what each may see
//	slow.go      scripts that take time
//
// A run's goroutines share its state without locks: package simgo builds the binary so that
// one goroutine runs at a time, until it blocks.
package fault
