package command

import (
	"cmp"

	"github.com/skeindb/skein/internal/base/compat"
)

// RedisVersion returns the version that the server reports to clients and writes into files.
func (e *Env) RedisVersion() string {
	if e == nil {
		return compat.RedisVersion
	}
	return cmp.Or(e.Version, compat.RedisVersion)
}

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
