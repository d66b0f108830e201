package compat

import "strings"

// This file has the differences between the dialects that are data. A difference in what one
// command does is a branch on Env.Valkey in that command, where its reader needs to see it.

// ValkeyDefaults are the defaults of Valkey 9.1 that differ from those of Redis.
var ValkeyDefaults = []struct{ Directive, Value string }{
	{"lazyfree-lazy-eviction", "yes"},
	{"lazyfree-lazy-expire", "yes"},
	{"lazyfree-lazy-server-del", "yes"},
	{"lazyfree-lazy-user-del", "yes"},
	{"lazyfree-lazy-user-flush", "yes"},
	{"redis-version", ValkeyRedisVersion},
	{"replica-lazy-flush", "yes"},
	{"syslog-ident", "valkey"},
}

// PrimaryWord returns what a dialect calls a primary.
func PrimaryWord(valkey bool) string {
	if valkey {
		return "primary"
	}
	return "master"
}

// ExitLogLine returns the line by which tools that read the log tell an orderly exit from a
// crash. They look for the name of the server that Skein replaces.
func ExitLogLine(valkey bool) string {
	if valkey {
		return "Valkey is now ready to exit, bye bye..."
	}
	return "Redis is now ready to exit, bye bye..."
}

// ValkeyScriptError rewords an error that Redis raises in a script as Valkey does.
func ValkeyScriptError(text string) string { return valkeyScriptWords.Replace(text) }

var valkeyScriptWords = strings.NewReplacer(
	"This Redis command", "This Valkey command",
	"Redis command", "command",
	"Lua redis lib command", "Command",
	"this redis lib call", "this call",
	"Library names", "Function names",
	"Invalid debug level", "Invalid log level",
	"redis.set_repl() requires two arguments", "server.set_repl() requires one argument",
	"redis.", "server.",
)
