package lua

import (
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/testkit/testlimit"
)

// endless are programs that take hours, each in another place.
var endless = map[string]string{
	"loop":            "while true do end",
	"for":             "for i = 1, 1e18 do end",
	"repeat":          "repeat until false",
	"pairs":           "local t = {1} while true do for k in pairs(t) do end end",
	"iterator":        "for x in function() return 1 end do end",
	"calls":           "local function f() return f() end f()",
	"recursion":       "local function f(n) if n < 2 then return n end return f(n - 1) + f(n - 2) end return f(100)",
	"GoFunc":          "local f = math.floor local function g() f(1) return g() end g()",
	"pcall":           "while true do pcall(function() while true do end end) end",
	"xpcall":          "while true do xpcall(function() while true do end end, function() while true do end end) end",
	"coroutine":       "local f = coroutine.wrap(function() while true do coroutine.yield() end end) while true do f() end",
	"in a coroutine":  "while true do pcall(coroutine.wrap(function() while true do end end)) end",
	"metamethod":      "local t = setmetatable({}, {__index = function() while true do end end}) return t.x",
	"pattern":         "return string.find(string.rep('a', 10000), string.rep('a?', 10000) .. 'b')",
	"lazy pattern":    "return string.find(string.rep('a', 100000), '.-.-.-.-b')",
	"greedy pattern":  "return string.match(string.rep('a', 100000), '.*.*.*.*b')",
	"class":           "return string.find(string.rep('a', 1e6), '[^b]*[^b]*[^b]*b')",
	"balance":         "return string.find(string.rep('(', 1e7), '%b()')",
	"back reference":  "return string.find(string.rep('a', 1e5), '(.*)%1b')",
	"gmatch":          "for x in string.gmatch(string.rep('a', 1e6), '.-.-.-b') do end",
	"gsub":            "return string.gsub(string.rep('a', 1e6), 'a*a*a*b', '')",
	"gsub callback":   "return string.gsub('a', 'a', function() while true do end end)",
	"plain find":      "local s, p = string.rep('a', 3e7), string.rep('a', 1e7) .. 'b' while true do string.find(s, p, 1, true) end",
	"rep":             "while true do string.rep('ab', 1e7) end",
	"upper":           "local s = string.rep('a', 1e7) while true do string.upper(s) end",
	"reverse":         "local s = string.rep('a', 1e7) while true do string.reverse(s) end",
	"concat operator": "local s = string.rep('a', 1e7) while true do local x = s .. s end",
	"table.concat":    "local t = {} for i = 1, 1e5 do t[i] = 'x' end while true do table.concat(t, ',') end",
	"comparison":      "table.sort({1, 2, 3}, function() while true do end end)",
	"sort":            "local t = {} for i = 1, 1e6 do t[i] = i % 1000 end while true do table.sort(t, function(a, b) return a > b end) end",
	"insert":          "local t = {} for i = 1, 1e9 do table.insert(t, 1, i) if i > 1e5 then table.remove(t, 1) end end",
	"remove":          "local t = {} for i = 1, 1e5 do t[i] = i end while true do t[#t + 1] = table.remove(t, 1) end",
	"insert far off":  "table.insert({}, 1, 1) table.insert(setmetatable({}, {}), -1e15, 1)",
	"foreach":         "table.foreach({1}, function() while true do end end)",
	"foreachi":        "local t = {} for i = 1, 1e6 do t[i] = i end while true do table.foreachi(t, function() end) end",
	"maxn":            "local t = {} for i = 1, 1e6 do t[i] = i end while true do table.maxn(t) end",
	"unpack":          "local t = {} for i = 1, 7000 do t[i] = i end while true do select('#', unpack(t)) end",
	"format":          "local s = string.rep('a', 1e7) while true do string.format('%s%q', s, s) end",
	"loadstring":      "local s = string.rep('x = 1 ', 1e5) while true do loadstring(s) end",
	"load":            "load(function() return ' ' end)",
	"tostring":        "tostring(setmetatable({}, {__tostring = function() while true do end end}))",
	"equal keys":      "local t = {} for i = 1, 2^20 do t[i * 2^33] = i end while true do t[0.5] = 1 end",
	"collectgarbage":  "local t = {} for i = 1, 1e5 do t[i] = {} end while true do collectgarbage() end",
}

// Goal: a script ends soon after Stop, wherever it is, and cannot catch that. The bound is
// wide: here it is to tell a place that looks from one that never does.
func TestStop(t *testing.T) {
	for name, src := range endless {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			st := NewState()
			st.Limit(1 << 30)
			p, err := st.Load(src, "=x")
			if err != nil {
				t.Fatal(err)
			}
			ended := make(chan error, 1)
			begun := make(chan struct{})
			f := st.New(p)
			go func() {
				close(begun)
				_, err := st.Main().Call(f)
				ended <- err
			}()
			<-begun
			select {
			case err := <-ended:
				t.Fatalf("it ended by itself: %v", err)
			case <-time.After(50 * time.Millisecond): // by now it is at the place that its name tells
			}
			why := &Error{Value: String("stopped"), Final: true}
			st.Stop(why)
			begin := time.Now()
			select {
			case err := <-ended:
				if err != why {
					t.Errorf("it ended with %v", err)
				}
				if d := time.Since(begin); testing.Verbose() {
					t.Logf("%v after Stop", d)
				}
			case <-time.After(testlimit.Patience):
				t.Error("it does not end")
			}
		})
	}
}

// Goal: whatever a script makes, its memory has a limit, and the state lives on.
func TestLimit(t *testing.T) {
	for name, src := range map[string]string{
		"strings":      "local t = {} for i = 1, 1e9 do t[i] = 'some text that is long enough ' .. i end",
		"one string":   "local s = 'x' while true do s = s .. s end",
		"rep":          "return string.rep('x', 1e10)",
		"rep of rep":   "return string.rep(string.rep('x', 1e6), 1e6)",
		"items":        "local t = {} for i = 1, 1e9 do t[i] = i end",
		"pairs":        "local t = {} for i = 1, 1e9 do t['k' .. i] = i end",
		"sparse":       "local t = {} for i = 1, 1e9 do t[i * 1.5] = i end",
		"tables":       "local t = {} while true do t = {t} end",
		"empty tables": "local t = {} for i = 1, 1e9 do t[i] = {} end",
		"closures":     "local t = {} for i = 1, 1e9 do t[i] = function() return i end end",
		"coroutines":   "local t = {} for i = 1, 1e9 do t[i] = coroutine.create(function() end) end",
		"running":      "local t = {} for i = 1, 1e9 do t[i] = coroutine.wrap(function() coroutine.yield() end) t[i]() end",
		"concat":       "local t = {} for i = 1, 1000 do t[i] = string.rep('x', 1e4) end for i = 1, 1e9 do t[i] = table.concat(t) end",
		"gsub":         "local s = string.rep('x', 1e6) return string.gsub(s, 'x', s)",
		"upper":        "local t, s = {}, string.rep('x', 1e6) for i = 1, 1e9 do t[i] = string.upper(s) end",
		"format":       "local t, s = {}, string.rep('x', 1e6) for i = 1, 1e9 do t[i] = string.format('%s', s) end",
		"quoted":       "local t, s = {}, string.rep('\\n', 1e6) for i = 1, 1e9 do t[i] = string.format('%q', s) end",
		"sub":          "local t = {} for i = 1, 1e9 do t[i] = string.sub(i .. string.rep('y', 1e5), 1, 99000) end",
		"char":         "local t = {} for i = 1, 1e9 do t[i] = string.char(1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17) end",
		"insert":       "local t = {} while true do table.insert(t, 1) end",
		"globals":      "for i = 1, 1e9 do _G['g' .. i] = i end",
		"upvalues":     "local f for i = 1, 1e9 do local g, x = f, i f = function() x = g return x end end",
		"varargs":      "local function f(...) return f(1, ...) end return f()",
		"frames":       "local function f(...) return 1 + f(1, ...) end return f()",
		"loadstring":   "local t = {} for i = 1, 1e9 do t[i] = loadstring(string.rep('x = 1 ', 1000) .. i .. ' = 1') or loadstring(string.rep('x = 1 ', 1000)) end",
		"load":         "load(function() return string.rep(' ', 1000) end)",
		"parts":        "local t = {} for i = 1, 1e9 do t[i] = string.sub(string.rep('x', 100) .. i, 1, 3) end",
		"captures":     "local t = {} for i = 1, 1e9 do t[i] = string.gmatch(string.rep('x', 1e4), 'x') end",
	} {
		t.Run(name, func(t *testing.T) {
			const limit = 8 << 20
			st := NewState()
			st.Limit(limit)
			p, err := st.Load(src, "=x")
			if err != nil {
				t.Fatal(err)
			}
			timer := time.AfterFunc(testlimit.Patience, func() { st.Stop(&Error{Value: String("stopped: it met no limit"), Final: true}) })
			defer timer.Stop()
			_, err = st.Main().Call(st.New(p))
			if err == nil || !strings.Contains(err.Error(), "not enough memory") && !strings.Contains(err.Error(), "stack overflow") {
				t.Fatalf("it ends with %v", err)
			}
			if p, err = st.Load("for i = 1, 1e5 do local x = {i} end return 1", "=x"); err != nil {
				t.Fatal(err)
			}
			if _, err := st.Main().Call(st.New(p)); err != nil {
				t.Errorf("the next script ends with %v", err)
			}
		})
	}
}
