package function

import (
	"testing"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/types"
)

// Only scripts whose every call can be followed count as keeping to their declared keys.
func TestUndeclaredKeys(t *testing.T) {
	table := command.NewTable(types.Specs())
	l := &Libraries{Table: func() *command.Table { return table }}
	const read = "local function read(keys) return redis.call('get', keys[1]) end "
	for script, want := range map[string]bool{
		"return redis.call('get', KEYS[1])":                                                              false,
		"local call = redis.call return call('get', KEYS[1])":                                            false,
		"local call = redis.call return (function() return call('get', KEYS[1]) end)()":                  false,
		"return pcall(redis.sha1hex, redis.LOG_DEBUG)":                                                   false,
		"return redis.call('object', 'encoding', KEYS[1])":                                               false,
		read + "redis.register_function('f', read)":                                                      false,
		read + "redis.register_function{function_name = 'f', callback = read}":                           false,
		"redis.register_function('f', function(k) return redis.call('get', k[1]) end)":                   false,
		"redis.register_function('f', function(k) return redis.call('get', k[1] .. 1) end)":              true,
		"return redis.call('rpush', KEYS[1], unpack(ARGV))":                                              false,
		"return redis.call('del', unpack(KEYS))":                                                         false,
		"local k = KEYS[1] return (function() return redis.call('get', k) end)()":                        false,
		"redis.register_function('f', function(keys) local k = keys[1] return redis.call('get', k) end)": false,
		"return _G.redis.call('get', 'k')":                                                               true,
		"return _G['red' .. 'is'].call('get', 'k')":                                                      true,
		"for _, v in pairs(_G) do if type(v) == 'table' and v.call then v.call('get', 'k') end end":      true,
		"_G.KEYS[1] = 'k' return redis.call('get', KEYS[1])":                                             true,
		"return loadstring(ARGV[1])()":                                                                   true,
		"return redis.call('blpop', KEYS[1], unpack(ARGV))":                                              true,
		"return redis.call('blpop', 'k', unpack(KEYS))":                                                  true,
		"local old redis.register_function('f', function(keys) local k = keys[1] " +
			"if old then old() end old = function() redis.call('get', k) end end)": true,
		"local call = redis.call return call('get', 'k')":                                                                       true,
		"return pcall(redis.call, 'get', 'k')":                                                                                  true,
		"local call = redis.call return pcall(call, 'get', 'k')":                                                                true,
		"local call call = redis.call return call('get', 'k')":                                                                  true,
		"local call = redis.call call = call return call('get', 'k')":                                                           true,
		"local call = ARGV[1] and redis.pcall or redis.call return call('get', 'k')":                                            true,
		"return ({redis.call})[1]('get', 'k')":                                                                                  true,
		"return redis.call('object', ARGV[1], 'k')":                                                                             true,
		read + "redis.register_function('f', read) redis.register_function('g', function(k) return read({'k'}) end)":            true,
		"local a, b = redis.call, 1 return (function() local x, c = b, a return (function() return c('get', 'k') end)() end)()": true,
	} {
		if got := l.keyUseOf([]byte(script)) != declaredKeys; got != want {
			t.Errorf("%s uses undeclared keys: %v, want %v", script, got, want)
		}
	}
}
