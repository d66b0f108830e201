package json

import (
	"strconv"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/testkit/testvalues"
	"github.com/skeindb/skein/internal/types/module/moduletest"
)

// Documents change their layout at a few kilobytes, and long strings get chunks of their own.
func TestStringsOfEveryLengthAreKept(t *testing.T) {
	k := moduletest.New(t, Type{})
	for _, n := range testvalues.Lengths() {
		text := testvalues.Letters(n)
		for _, want := range []string{`"` + text + `"`, `{"` + text + `":1,"B":["` + text + `",2]}`} {
			k.Do("JSON.SET", "k", "$", want)
			if d := openDoc(k.Find("k")); string(d.value(node{})) != want {
				t.Errorf("a document with %d letters has changed", n)
			}
		}
	}
}

func TestRunsOfNumbersAreUnpackedToTheSameText(t *testing.T) {
	check := func(what string, count int, number func(i int) string) {
		numbers := make([]string, count)
		for i := range numbers {
			numbers[i] = number(i)
		}
		text := `[1,` + strings.Join(numbers, ",") + `,"end"]`
		if got := string(unpack(nil, pack(nil, []byte(text)))); got != text {
			t.Errorf("%d times %s: %.80s became %.80s", count, what, text, got)
		}
	}
	for _, n := range testvalues.Counts() {
		check("a double", n, func(i int) string { return strconv.FormatFloat((float64(i)+0.1)/7, 'f', -1, 64) })
		check("a single", n, func(i int) string { return strconv.FormatFloat((float64(i)+0.1)/7, 'f', -1, 32) })
		check("a widened single", n, func(i int) string { return strconv.FormatFloat(float64((float32(i)+0.1)/7), 'f', -1, 64) })
	}

	k := moduletest.New(t, Type{})
	for _, f := range testvalues.Floats() {
		k.Do("JSON.SET", "k", "$", strconv.FormatFloat(f, 'e', -1, 64))
		d := openDoc(k.Find("k"))
		canonical := string(d.value(node{}))
		if got, _ := strconv.ParseFloat(canonical, 64); got != f {
			t.Errorf("%v is stored as %s", f, canonical)
		}
		check(canonical, minPacked+1, func(int) string { return canonical })
	}
}
