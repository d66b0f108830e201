package lua

import (
	"fmt"
	"testing"
)

// Functions of a prologue cost a fixed number of allocations, and each run gets its own variables.
func TestPrologue(t *testing.T) {
	src := "local n = tonumber('1') local function f0() n = n + 1 return n end "
	for i := range 40 {
		src += fmt.Sprintf("local function f%d() return f%d() + n end ", i+1, i)
	}
	p, err := Compile(src+"return f40", "=")
	if err != nil {
		t.Fatal(err)
	}
	st := NewState()
	call := func(f Value) Value {
		results, err := st.Main().Call(f)
		if err != nil {
			t.Fatal(err)
		}
		return results[0]
	}
	chunk := st.New(p)
	a, b := call(chunk), call(chunk)
	if got := [...]Value{call(a), call(a), call(b)}; got != [...]Value{Int(2 * 41), Int(3 * 41), Int(2 * 41)} {
		t.Errorf("the calls return %v, %v and %v", got[0].number(), got[1].number(), got[2].number())
	}
	if n := testing.AllocsPerRun(20, func() { call(chunk) }); n > 5 {
		t.Errorf("%v allocations for a run", n)
	}
	if p, _ := Compile("do "+src+" end", "="); p.prologue != (prologue{}) {
		t.Error("the variables of a block would stay alive after its end")
	}
}
