package command

import "github.com/skeindb/skein/internal/base/compat"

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
	return compat.ValkeyScriptError(text)
}
