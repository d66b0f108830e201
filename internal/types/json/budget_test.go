package json

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/types/module/moduletest"
)

func list(item string, n int) string { return "[" + item + strings.Repeat(","+item, n-1) + "]" }

func withMaxMemory(t *testing.T, bytes int64, document string) *moduletest.Keyspace {
	k, limits := moduletest.New(t, Type{}), command.DefaultLimits()
	k.Do("JSON.SET", "k", "$", document)
	limits.MaxMemory = bytes
	k.Env.SetLimits(limits)
	return k
}

// Short commands that would take minutes or gigabytes are refused, and allocate no more than maxmemory on the way.
func TestExpansionIsBounded(t *testing.T) {
	const maxMemory = 8 << 20
	long, work, memory := `"`+strings.Repeat("a", 3000)+`"`, errWork.redis, command.ErrOverMaxMemory
	big, often := list(long, 100), "$"+list("0", 4000)
	repeat := func(n int, args ...string) []string { return slices.Repeat(args, n) }
	for _, tt := range []struct {
		name, document string
		call           []string
		want           string
	}{
		{"one value many times", "[[" + long + "]]", []string{"JSON.STRLEN", "k", "$" + list("0", 100) + list("0", 100)}, work},
		{"missing names", `[{"a":` + list("0", 1900) + "}]", []string{"JSON.GET", "k", "$" + list("0", 300) + list("'z'", 300)}, work},
		{"long pattern", `["` + strings.Repeat("a", 100_000) + `"]`, []string{"JSON.GET", "k", `$[?(@=~"` + strings.Repeat("[ab]{1000}", 5) + `c")]`}, work},
		{"many values", "[[[1]]]", []string{"JSON.TYPE", "k", "$" + strings.Repeat(list("0", 150), 3)}, memory},
		{"many edits", "[[[1]]]", []string{"JSON.NUMINCRBY", "k", "$" + strings.Repeat(list("0", 40), 3), "1"}, memory},
		{"long reply", "[" + long + "]", []string{"JSON.GET", "k", often}, memory},
		{"indentation", list("0", 4000), []string{"JSON.GET", "k", "INDENT", long}, memory},
		{"RESP", "[" + long + "]", []string{"JSON.RESP", "k", often}, memory},
		{"names", "[{" + long + ":1}]", []string{"JSON.OBJKEYS", "k", often}, memory},
		{"expanded", "[" + long + "]", []string{"JSON.GET", "k", "FORMAT", "EXPAND", often}, memory},
		{"popped elements", "[[" + long + "]]", []string{"JSON.ARRPOP", "k", often}, memory},
		{"many expanded paths", big, append([]string{"JSON.GET", "k", "FORMAT", "EXPAND"}, repeat(100, "$")...), memory},
		{"many keys", big, slices.Concat([]string{"JSON.MGET"}, repeat(100, "k"), []string{"$"}), memory},
		{"patch for many values", list("{}", 4000), []string{"JSON.MERGE", "k", "$[*]", "{" + long + ":null}"}, memory},
		{"copies of the root", "[[]," + big + "]", []string{"JSON.GET", "k", "$[?(@==$" + strings.Repeat("||@==$", 100) + ")]"}, memory},
		{"concatenation", "[" + long + "]", []string{"JSON.GET", "k", "$[0]" + strings.Repeat(".concat("+strings.Repeat("$[0],", 9)+"$[0])", 100)}, memory},
		{"appended roots", big, []string{"JSON.GET", "k", "$.append($" + strings.Repeat(",$", 100) + ")"}, memory},
		{"all pairs", list("1", 3000), []string{"JSON.GET", "k", "$[?($[*]<$[*])]"}, work},
		{"big program", `["a"]`, []string{"JSON.GET", "k", `$[?(@=~"` + strings.Repeat("a{1000}", 1000) + `")]`}, memory},
		{"many programs", `["a"]`, []string{"JSON.GET", "k", "$[?(@==0" + strings.Repeat(`||@=~"^\\pL{50}$"||@=~"b{900}"`, 100) + ")]"}, memory},
		{"many classes", `["a"]`, []string{"JSON.GET", "k", `$[?(@=~"` + strings.Repeat(`\\pL`, 5000) + `")]`}, memory},
	} {
		t.Run(tt.name, func(t *testing.T) {
			k := withMaxMemory(t, maxMemory, tt.document)
			k.Proto = 3
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			got := k.Do(tt.call...)
			runtime.ReadMemStats(&after)
			const other = 512 << 10 // the arguments and the parsed path
			if allocated := after.TotalAlloc - before.TotalAlloc; got != "-"+tt.want || allocated > maxMemory+other {
				t.Errorf("got %.80s after allocating %d bytes, want %s", got, allocated, tt.want)
			}
		})
	}
}

// A reply that is measured on the way is the same as one that is not, and the document itself can always be read.
func TestLongRepliesWithinTheBudget(t *testing.T) {
	item := `"` + strings.Repeat("a", 400_000) + `"`
	document := "[" + item + ",1," + item + "," + item + "]"
	k := withMaxMemory(t, 1<<20, document)
	for _, tt := range []struct{ line, want string }{
		{"JSON.GET k", document},
		{"JSON.GET k SPACE _", document},
		{"JSON.RESP k $[*]", "[" + strings.NewReplacer(`"`, "", ",", " ").Replace(document[1:])},
		{"JSON.GET k [0] [1] [2] [3] [-3]", fmt.Sprintf(`{"[0]":%[1]s,"[1]":1,"[2]":%[1]s,"[3]":%[1]s,"[-3]":1}`, item)},
		{"JSON.MGET k none k k none k [0]", fmt.Sprintf("[%[1]s nil %[1]s %[1]s nil %[1]s]", item)},
	} {
		if got := k.Line(tt.line); got != tt.want {
			t.Errorf("%s = %.80s (%d bytes), want %d bytes", tt.line, got, len(got), len(tt.want))
		}
	}
	if k.Hits != 8 {
		t.Errorf("%d keyspace hits, want 8", k.Hits)
	}
}

// A client whose reply passes client-output-buffer-limit is disconnected, but its write takes full effect, as it
// does on replicas.
func TestPopBeyondTheOutputBufferLimit(t *testing.T) {
	k := withMaxMemory(t, 0, `[[1],["`+strings.Repeat("a", 600_000)+`"],[2]]`)
	k.Env.ReplyLimit.Store(100_000)
	if k.Run([]byte("JSON.ARRPOP"), []byte("k"), []byte("$[*]")); !k.TooLong {
		t.Error("the reply is within the limit")
	}
	k.Env.ReplyLimit.Store(0)
	k.TooLong = false
	if got := k.Line("JSON.GET k"); got != "[[],[],[]]" {
		t.Errorf("the document is %.40s", got)
	}
}

func TestStyleKnowsItsLength(t *testing.T) {
	rnd, st := rand.New(rand.NewPCG(5, 6)), style{indent: []byte("123"), newline: []byte("\r\n"), space: []byte(" ")}
	for size := range 200 {
		text := []byte(randomValue(rnd, size))
		if got, want := st.length(text), len(st.append(nil, text)); got != want {
			t.Errorf("the length of %s is %d, want %d", text, got, want)
		}
	}
}

func TestEqual(t *testing.T) {
	for _, tt := range []struct {
		a, b string
		want bool
	}{
		{`{"a":1,"b":[2,{"x":1,"y":2}],"ab":3}`, `{"ab":3,"b":[2.0,{"y":2,"x":1}],"a":1}`, true},
		{`{"a":1,"b":2}`, `{"a":1,"c":2}`, false},
		{`{"a":1,"b":2}`, `{"b":1,"a":2}`, false},
		{`{"a":1}`, `{"a":1,"b":2}`, false},
		{`[1,2]`, `[2,1]`, false},
		{`[]`, `[1]`, false},
	} {
		if equal([]byte(tt.a), []byte(tt.b), byValue) != tt.want || equal([]byte(tt.b), []byte(tt.a), byValue) != tt.want {
			t.Errorf("equal(%s, %s) is not %v", tt.a, tt.b, tt.want)
		}
	}
}
