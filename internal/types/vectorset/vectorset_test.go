package vectorset

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/types/module"
	"github.com/skeindb/skein/internal/types/module/moduletest"
)

// Searches find nearly what a scan finds, also after most elements have been removed or replaced, and
// the links stay mutual, which RESTORE checks.
func TestRecallSurvivesChanges(t *testing.T) {
	k, rnd := moduletest.New(t, Type{}), rand.New(rand.NewPCG(1, 2))
	vector := func() string {
		x := make([]float32, 16)
		for i := range x {
			x[i] = float32(rnd.NormFloat64())
		}
		return string(module.BytesOf(x))
	}
	check := func(when string) {
		found := 0
		for range 30 {
			query := vector()
			got := strings.Fields(strings.Trim(k.Do("VSIM", "k", "FP32", query, "EF", "40"), "[]"))
			for _, want := range k.Reply("VSIM", "k", "FP32", query, "TRUTH").Elems {
				if slices.Contains(got, want.Text()) {
					found++
				}
			}
		}
		if found < 285 {
			t.Errorf("%s, searches find %d of the 300 nearest", when, found)
		}
		if reply := k.Do("RESTORE", "copy", "0", k.Do("DUMP", "k"), "REPLACE"); reply != "OK" {
			t.Errorf("%s, RESTORE answers %s", when, reply)
		}
	}
	for i := range 1500 {
		k.Do("VADD", "k", "FP32", vector(), fmt.Sprint(i), "EF", "40")
	}
	check("after adding")
	for i := range 1500 {
		if i%10 == 0 {
			k.Do("VADD", "k", "FP32", vector(), fmt.Sprint(i), "EF", "40")
		} else if i%10 > 2 {
			k.Do("VREM", "k", fmt.Sprint(i))
		}
	}
	check("after removing")
}

func TestEqualVectorsStayReachable(t *testing.T) {
	k := moduletest.New(t, Type{})
	for i := range 300 {
		k.Line(fmt.Sprint("VADD k VALUES 2 1 1 ", i))
	}
	if got := len(k.Reply("VSIM", "k", "ELE", "0", "COUNT", "300").Elems); got != 300 {
		t.Errorf("a search reaches %d of 300 elements", got)
	}
}

// Each vector is stored many times, exactly or with a little noise. A search reaches all elements and finds each group,
// also after the oldest of each group have been removed.
func TestGroupsOfDuplicatesStayReachable(t *testing.T) {
	const groups, copies = 30, 100
	for _, tt := range []struct {
		quantization string
		noise        float64
		interleaved  bool
	}{{"Q8", 0, false}, {"NOQUANT", 0, true}, {"BIN", 0, true}, {"NOQUANT", 0.001, true}, {"Q8", 0.01, false}} {
		k, noise := moduletest.New(t, Type{}), rand.New(rand.NewPCG(1, 2))
		vector := func(group int) string {
			x, rnd := make([]float32, 32), rand.New(rand.NewPCG(3, uint64(group)))
			for i := range x {
				x[i] = float32(rnd.NormFloat64() + tt.noise*noise.NormFloat64())
			}
			return string(module.BytesOf(x))
		}
		check := func(elements int) {
			reached, found := len(k.Reply("VSIM", "k", "FP32", vector(0), "COUNT", fmt.Sprint(elements)).Elems), 0
			for group := range groups {
				found += strings.Count(k.Do("VSIM", "k", "FP32", vector(group)), fmt.Sprintf("g%d-", group))
			}
			if reached != elements || found != 10*groups || k.Do("RESTORE", "copy", "0", k.Do("DUMP", "k"), "REPLACE") != "OK" {
				t.Errorf("%+v: searches reach %d of %d elements, and find %d of the %d nearest", tt, reached, elements, found, 10*groups)
			}
		}
		for i := range groups * copies {
			group, n := i/copies, i%copies
			if tt.interleaved {
				group, n = i%groups, i/groups
			}
			k.Do("VADD", "k", "FP32", vector(group), fmt.Sprintf("g%d-%d", group, n), tt.quantization)
		}
		check(groups * copies)
		for i := range groups * copies / 2 {
			k.Line(fmt.Sprintf("VREM k g%d-%d", i%groups, i/groups))
		}
		check(groups * copies / 2)
	}
}

// The answers are those of Redis 8.8.
func TestFilterReadsOnlyTheNamedMembers(t *testing.T) {
	for _, tt := range []struct {
		filter, attributes string
		want               bool
	}{
		{".a == 2", `{"a":2,"a":3}`, true},
		{".a == 1 and .big > 1", `{"big":1e999, "a" : 1 }`, true},
		{".a in [1,]", `{"a":1, broken`, true},
		{".a == 1", `{"s":"\",}","o":{"a":2,"l":[{}]},"a":1}`, true},
		{".a", `{"o":{"a":1}}`, false},
		{".o", `{"o":{"a":1}}`, false},
		{".a", `[1]`, false},
		{"1", ``, true},
	} {
		if f := compile(tt.filter); f == nil || f.accepts([]byte(tt.attributes)) != tt.want {
			t.Errorf("%s on %s: want %v", tt.filter, tt.attributes, tt.want)
		}
	}
}

func TestRestoreRespectsMaxMemory(t *testing.T) {
	const elements = 500
	items := []any{1, elements, maxM<<8 | 1, 0}
	for i := range elements {
		items = append(items, fmt.Sprint(i), "x", 5, i+1, 0, 0, 0, 0)
	}
	k, limits := moduletest.New(t, Type{}), command.DefaultLimits()
	limits.MaxMemory = 2 << 20
	k.Env.SetLimits(limits)
	if got := k.Do("RESTORE", "k", "0", moduletest.Payload(typeName, 0, items...)); got != "-"+command.ErrOverMaxMemory {
		t.Errorf("RESTORE = %s, want an OOM error", got)
	}
}

func TestFilter(t *testing.T) {
	const attributes = `{"year":1950,"genre":"drama","tags":["a",2],"seen":true,"none":null}`
	for text, want := range map[string]bool{
		`.year >= 1950 and .genre == "drama"`: true, `.year == "1950"`: true, `.year % 100 - 50`: false, `2 ** 3 ** 2 == 512`: true,
		`"a" in .tags && 2 in .tags`: true, `.genre in ['comedy', 'drama']`: true, `"ram" in .genre`: true, `not .seen == 5`: false,
		`!(.year < 1900) || 0`: true, `.year > 0 or .missing`: false, `.none == null`: true, `1 + 2 * 3 == 7`: true, `.year > -1`: true,
	} {
		if f := compile(text); f == nil || f.accepts([]byte(attributes)) != want {
			t.Errorf("%s compiles to %v, and should give %v", text, f, want)
		}
	}
}

func FuzzFilter(f *testing.F) {
	f.Add(`not (.a ** 2 > 1e-3 or 'x' in ["x", 1]) && .b`, `{"a":1,"b":[2]}`)
	f.Fuzz(func(_ *testing.T, text, attributes string) {
		if f := compile(text); f != nil {
			f.accepts([]byte(attributes))
		}
	})
}

func FuzzDecode(f *testing.F) {
	moduletest.FuzzDecode(f, Type{}, []string{"VADD k VALUES 2 3 1 d", "VSIM k ELE a", "VREM k b", "VSETATTR k a x", "VLINKS k a WITHSCORES", "VREM k a", "VINFO k"},
		moduletest.Dump(f, Type{}, "VADD k VALUES 2 1 2 a SETATTR {}", "VADD k VALUES 2 2 1 b", "VADD k VALUES 2 1 1 c"),
		moduletest.Dump(f, Type{}, "VADD k REDUCE 2 VALUES 3 1 2 3 a BIN"))
}
