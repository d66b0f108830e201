package lua

import (
	"fmt"
	"strings"
	"testing"
)

// mayChange runs a chunk that returns its functions.
func mayChange(t *testing.T, src string) bool {
	t.Helper()
	lib, err := CompileLibrary(src, "@test")
	if err != nil {
		t.Fatal(err)
	}
	st := NewState()
	functions, err := st.Main().Call(st.New(lib.Code))
	if err != nil {
		t.Fatal(err)
	}
	return lib.MayChange(functions, []string{"redis", "cjson"})
}

// Each body hands X to a store in another way. The library is stateful only if X is a table of its own.
func TestMayChangeFollowsTables(t *testing.T) {
	const helpers = `local T = {a = {}, {}}
		local function same(x) return x end
		local function put(t) t.x = 1 end
		local function fifth(...) return 1, 2, 3, 4, ... end
		local function viaArg(...) return arg[1] end
		local Class = {} Class.__index = Class
		function Class:put() self.held.x = 1 end
		`
	for _, body := range []string{
		`X.x = 1`, `X.a.x = 1`, `X[1][k] = nil`, `X[k].x = 1`, `(X).x = 1`, `local a a, X.x = 1, 2`,
		`table.insert(X, 1)`, `table.remove(X)`, `table.sort(X)`, `rawset(X, 1, 1)`, `setmetatable(X, {})`,
		`local add = table.insert add(X, 1)`, `local lib = table lib.insert(X, 1)`, `local t = {f = rawset} t.f(X, 1, 1)`,
		`put(X)`, `same(X).x = 1`, `same(put)(X)`, `viaArg(X).x = 1`,
		`local _, _, _, _, _, a = fifth(0, X) a.x = 1`, `select(2, 1, X).x = 1`, `assert(X).x = 1`, `rawget(X, 'a').x = 1`,
		`rawset({}, 1, X)[1].x = 1`, `unpack({X}).x = 1`, `table.remove({X}).x = 1`,
		`for _, e in pairs(X) do e.x = 1 end`, `for _, e in ipairs(X) do e.x = 1 end`, `for e in next, {[X] = 1} do e.x = 1 end`,
		`for _ in put, X do end`, `for _ in function(_, last) if last then last.x = 1 end return X end do end`,
		`local a, b = {}, {} for i = 1, 3 do a.x = 1 a = b b = X end`,
		`local a = k and X or {} a.x = 1`, `local box = {b = {X}} box.b[1].x = 1`, `local box = {} box[k] = X box.name.x = 1`,
		`local box = {} table.insert(box, 1, X) box[1].x = 1`, `k.held = X k.held.x = 1`,
		`local r = redis.call('time') r[1] = X r[1].x = 1`, `local r = cjson.decode('[[]]') r[1][1] = X r[1][1].x = 1`,
		`pcall(put, X)`, `pcall(rawset, X, 1, 1)`, `local _, a = pcall(same, X) a.x = 1`, `local _, e = pcall(error, X) e.x = 1`,
		`local _, e = pcall(error, {err = X}) e.x = 1`, `xpcall(function() error(X) end, put)`,
		`table.sort({X, X}, put)`, `string.gsub('a', '.', function() X.x = 1 end)`, `k:gsub('.', function() X.x = 1 end)`,
		`pcall(('').gsub, 'a', '.', function() X.x = 1 end)`,
		`setmetatable({held = X}, Class):put()`, `setmetatable({}, {__index = X}).a.x = 1`,
		`k.held = X setmetatable({}, {__index = k}).held.x = 1`, `local r = setmetatable({}, {__index = redis.call}).a r[1] = X r[1].x = 1`,
		`local a local function set() a = X end set() a.x = 1`, `repeat local a = X until put(a)`, `for i = 1, 2, put(X) do end`,
	} {
		for x, want := range map[string]bool{"T": true, "fresh": false} {
			src := helpers + "return function(k) local fresh, n = {a = {}, {}}, #T; " + strings.ReplaceAll(body, "X", x) + " end"
			if got := mayChange(t, src); got != want {
				t.Errorf("%s with X = %s: got %v", body, x, got)
			}
		}
	}
}

func TestMayChangeFindsState(t *testing.T) {
	for _, src := range []string{
		`local n = 0 return function() n = n + 1 end`,
		`local c return function() c = c or {} end`,
		`local n = 0 return function() return function() n = 1 end end, function() (function() n = 2 end)() end`,
		`local function counter() local n = 0 return function() n = n + 1 end end return counter()`,
		`local M, n = {}, 0 function M.up() n = n + 1 end return function(k) M[k]() end`,
		`local n = 0 local t = {[function() n = 1 end] = 1} return function() next(t)() end`,
		`local M = {n = 0} function M:up() self.n = self.n + 1 end return function() M:up() end`,
		`local t = {} t.t = t return function() t.t.t.t.x = 1 end`,
		`local word = ('a b'):gmatch('%a') return function() return word() end`,
		`local t = {} return function() setmetatable({}, {__newindex = t}).x = 1 end`,
		`local t = {} return function(k) local m = {} m[k] = t setmetatable({}, m).x = 1 end`,
		`local t = {} return function() local _ = setmetatable({}, {__add = function(_, b) b.x = 1 end}) + t end`,
		`local t = {} return function() local _ = setmetatable({}, {__index = rawset})[t] end`,
		`local t = {} return function() getmetatable(setmetatable({}, t)).x = 1 end`,
		`local n = 0 return function() return setmetatable({}, {__index = function() n = 1 end}).x end`,
		`local t = {} return function() coroutine.wrap(function(a) a.x = 1 end)(t) end`,
		`local n = 0 return function() coroutine.wrap(function() n = 1 end)() end`,
		`local t = {} return function(k) table[k](t, 1) end`,
		`local t = {} return function() unknown.concat(t) end`,
		`local t = {{}} return function() table.foreach(t, function(_, e) e.x = 1 end) end`,
		`local t = {} return function() pcall(pcall, rawset, t, 1, 1) end`,
		`return function() setfenv(1, {}) end`,
		`return function(k) _G[k](1, {}) end`,
		`return function(k) loadstring(k)() end`,
	} {
		if !mayChange(t, src) {
			t.Errorf("taken for stateless: %s", src)
		}
	}
}

func TestMayChangeAcceptsUsualLibraries(t *testing.T) {
	for _, src := range []string{
		`local limit = 10 return function(k) return k > limit end`,
		`local n = 0 for i = 1, 3 do n = n + i end return function() return n end`,
		`return function() local n = 0 local function up() n = n + 1 end up() return n end`,
		`local later local function f() return later() end later = function() end return f`,
		`local F = {'a', 'b'} return function(k) k.x = redis.call('hmget', k[1], unpack(F)) end`,
		`local E = {full = {err = 'full'}} return function(k) table.remove(k, 1) return E.full end`,
		`local M = {all = {}} function M.define(n) M.all[n] = true end M.define('a') return function(k) return M.all[k] end`,
		`local function set(l) local s = {} for i = 1, #l do s[l[i]] = true end return s end local S = set{'a'} return function(k) return S[k] or set(k) end`,
		`local D = {n = 1} local function copy(t) local c = {} for k, v in pairs(t) do c[k] = v end return c end return function() copy(D).n = 2 end`,
		`local L = {1} local function add(to, l) for _, e in ipairs(l) do to[#to + 1] = e end end return function(k) add(k, L) end`,
		`local E = {} local function try() return {}, E end return function() local r, e = try() r.x = 1 return e end`,
		`local function gen() coroutine.yield(1) end return function() return coroutine.wrap(gen)() end`,
		`local rows = {} for i = 1, 100000 do rows[i] = {n = i} end return function(k) return rows[k].n end`,
	} {
		if mayChange(t, src) {
			t.Errorf("taken for stateful: %s", src)
		}
	}
}

// This library needs a round for each of its fields.
func TestMayChangeGivesUpOnLongWork(t *testing.T) {
	var src strings.Builder
	for i := range 5000 {
		fmt.Fprintf(&src, "t.f%d = t.f%d ", i, i+1)
	}
	if !mayChange(t, "return function() local t = {} "+src.String()+" t.f5000 = {} end") {
		t.Error("the flow has no limit")
	}
}
