package command

import "strings"

// Say returns the first text, or the second in Valkey's dialect.
func (e *Env) Say(redis, valkey string) string {
	if e.Valkey {
		return valkey
	}
	return redis
}

// ScriptText returns an error that the server raises in a script, given in Redis's words, in those of
// the dialect.
func (e *Env) ScriptText(text string) string {
	if e == nil || !e.Valkey {
		return text
	}
	return valkeyScriptWords.Replace(text)
}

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
