package expr

import (
	"strings"
	"testing"
)

// evaluate returns the result or the error. @n is 5, and other properties are missing.
func evaluate(src string) string {
	e, err := Compile(src, func(name string) (int, error) { return map[string]int{"n": 1}[name], nil })
	if err != nil {
		return err.Error()
	}
	v, err := e.Eval([]Value{{}, Num(5)}, func(int) {})
	if err != nil {
		return err.Error()
	}
	if v.IsNull() {
		return "null"
	}
	return v.String()
}

var examples = [][2]string{
	{`1+2*@n^2-7%4`, "48"},
	{`@n-1e-1`, "4.9"},
	{`1/3`, "0.333333333333"},
	{`2^53`, "9007199254740992"},
	{`-1/0`, "nan"},
	{`log(0)`, "-inf"},
	{`"10">9 && "10"<"9"`, "1"},
	{`"a"==0`, "0"},
	{`"a"+1`, "Could not convert value to a number"},
	{`!exists(@x) || @x>1`, "1"},
	{`case(exists(@x), @x, 'it\'s')`, "it's"},
	{`@x`, "Could not find the value for a parameter name, consider using EXISTS if applicable for x"},
	{`format("%s%%%s", @n, upper(substr("hello", -4, -1)))`, "5%ELL"},
	{`contains("aabaaa", "aa")`, "3"},
	{`split("a, b")==split("a;b", ";")`, "1"},
	{`lower(1)`, "null"},
	{`strlen(1)`, "Invalid type for argument 0 in function 'strlen'"},
	{`timefmt(month(1709210096))`, "2024-02-01T00:00:00Z"},
	{`timefmt(1709210096, "%a %e %b, %r, day %j, week %V")`, "Thu 29 Feb, 12:34:56 PM, day 060, week 09"},
	{`parsetime("29 feb 24 12:34:56", "%d %b %y %T")`, "1709210096"},
	{`parsetime("2024-13-01", "%F")`, "null"},
	{`geodistance("0,0", 0, 1)`, "111226.3"},
	{`1 2`, "Syntax error at offset 2 near '2'"},
	{strings.Repeat("(", 200), "Expression has more than 128 levels or 4096 operands"},
}

func TestEval(t *testing.T) {
	for _, e := range examples {
		if got := evaluate(e[0]); got != e[1] {
			t.Errorf("%s = %s, want %s", e[0], got, e[1])
		}
	}
}

func FuzzEval(f *testing.F) {
	for _, e := range examples {
		f.Add(e[0])
	}
	f.Fuzz(func(_ *testing.T, src string) { evaluate(src) })
}
