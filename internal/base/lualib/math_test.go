package lualib

import (
	"math"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/lua"
)

// mathSamples is a script that prints all digits of the function f, for edge cases and for numbers of many sizes.
const mathSamples = `
local out, seed = {}, 1
local function try(x, y)
	for _, v in ipairs{f(x, y)} do out[#out+1] = string.format("%.17g,%.17g=%.17g", x, y, v) end
end
local function random()
	seed = seed * 16807 % 2147483647
	return seed / 2147483647
end
local function number(bits) return math.ldexp(random() - 0.3, math.floor((2 * random() - 1) * bits)) end

local edges = {0, 5e-324, 1e-310, 0.1, 1/3, 0.5, 1, 2, 3, 8, 10, 27, math.pi, 710, 740, 1000, 1e15, 1e22, 1.7e308, 1/0}
for _, x in ipairs(edges) do
	for _, y in ipairs(edges) do try(x, y) try(-x, y) try(x, -y) try(-x, -y) end
end
for i = 1, 4000 do try(number(i % 10 == 0 and 1000 or 8), number(6)) end
return table.concat(out, " ")`

// The C library does not always round correctly either, so a few results may differ in the last bit.
func TestMathAgainstRedis(t *testing.T) {
	if runtime.GOOS != "linux" || runtime.GOARCH != "amd64" {
		t.Skip("the digits are those of Redis on Linux and amd64")
	}
	c := redisServer(t)

	for _, group := range []struct {
		names string
		share float64 // of the results that may differ
		ulps  uint64  // and by how much
	}{
		{"abs ceil deg floor fmod frexp ldexp max min mod modf rad sqrt", 0, 0},
		{"acos asin atan atan2 cos exp log log10 pow sin tan", 0.005, 2},
		{"cosh sinh tanh", 0.06, 3},
	} {
		for name := range strings.FieldsSeq(group.names) {
			script := "local f = math." + name + mathSamples
			reply, err := c.Ask(time.Minute, "EVAL", script, "0")
			if err != nil {
				t.Fatal(err)
			}
			ours, theirs := strings.Fields(runText(t, script)), strings.Fields(reply.Text())
			if len(ours) != len(theirs) {
				t.Fatalf("math.%s has %d results, and %d in Redis", name, len(ours), len(theirs))
			}

			differing := 0
			for i := range ours {
				if ours[i] == theirs[i] {
					continue
				}
				differing++
				if a, b := resultBits(ours[i]), resultBits(theirs[i]); a == b || max(a, b)-min(a, b) > group.ulps {
					t.Errorf("math.%s: %s, and in Redis %s", name, ours[i], theirs[i])
					break
				}
			}
			t.Logf("math.%s: %d of %d results differ", name, differing, len(ours))
			if float64(differing) > group.share*float64(len(ours)) {
				t.Errorf("math.%s: too many results differ", name)
			}
		}
	}
}

func resultBits(sample string) uint64 {
	_, text, _ := strings.Cut(sample, "=")
	f, _ := strconv.ParseFloat(text, 64) // "-nan" gives 0, which is far from "nan"
	return math.Float64bits(f)
}

// runText runs a script that returns a string.
func runText(t *testing.T, script string) string {
	st := lua.NewState()
	st.Limit(1 << 30)
	p, err := st.Load(script, "=math")
	if err != nil {
		t.Fatal(err)
	}
	out, err := st.Main().Call(st.New(p))
	if err != nil {
		t.Fatal(err)
	}
	text, _ := out[0].Str()
	return text
}
