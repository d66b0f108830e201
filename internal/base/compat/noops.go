package compat

// NoOp is a DEBUG subcommand of Redis or Valkey that Skein answers with OK and otherwise ignores.
// Each one controls an internal mechanism that Skein does not have. They are accepted so that
// test scripts written for those servers keep running.
type NoOp struct {
	Name   string // one or two words
	Syntax string // of the arguments; see command.DebugSubcommand
}

// DebugNoOps are all such subcommands.
var DebugNoOps = []NoOp{
	{"AOF-FLUSH-SLEEP", "<microseconds>"},
	{"CLIENT-ENFORCE-REPLY-LIST", "<0|1>"},
	{"DICT-RESIZING", "<0|1>"},
	{"HASHTABLE-CAN-ABORT-SHRINK", "<0|1>"},
	{"HASHTABLE-RESIZING", "<0|1>"},
	{"JMAP", "[<arg> ...]"},
	{"LEAK", "<string>"},
	{"QUICKLIST-PACKED-THRESHOLD", "<size>"},
	{"REPLYBUFFER PEAK-RESET-TIME", "<time>"},
	{"REPLYBUFFER RESIZING", "<0|1>"},
}
