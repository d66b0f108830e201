package json

import (
	"bytes"
	"encoding/hex"
	stdjson "encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/types/module/moduletest"
)

func randomValue(rnd *rand.Rand, size int) string {
	var parts []string
	switch n := rnd.IntN(20); {
	case size < 8:
		return []string{"null", "true", "7", "-2.5", `"a,]\"}"`, "[]", "{}", `""`}[rnd.IntN(8)]
	case n == 0:
		return `"` + strings.Repeat("long, ", size/6) + `"`
	case n < 3:
		for range size / 20 {
			f := rnd.Float64()
			if n == 1 {
				f = float64(float32(f))
			}
			parts = append(parts, string(appendFloat(nil, f, 64)))
		}
		return "[" + strings.Join(parts, ",") + "]"
	}
	object, count := rnd.IntN(2) == 0, 1+rnd.IntN([]int{3, 6, size / 8}[rnd.IntN(3)])
	for i := range count {
		if parts = append(parts, randomValue(rnd, size/count-4)); object {
			parts[i] = fmt.Sprintf(`"m%d":%s`, i, parts[i])
		}
	}
	if object {
		return "{" + strings.Join(parts, ",") + "}"
	}
	return "[" + strings.Join(parts, ",") + "]"
}

func unlimited() *evaluator { return &evaluator{budget: math.MaxInt, valueBytes: 1} }

// The summaries of chunks must lead to the values that a scan of the plain text finds, and edits of
// chunks must give the text that they give there, in whatever state earlier edits have left the chunks.
func TestChunksBehaveLikePlainText(t *testing.T) {
	k, rnd := moduletest.New(t, Type{}), rand.New(rand.NewPCG(1, 2))
	var paths pathParser
	for range 12 {
		text := []byte(`[` + randomValue(rnd, 12000) + "," + randomValue(rnd, 12000) + `]`)
		k.Do("JSON.SET", "k", "$", string(text))
		for range 60 {
			pathText := "$"
			for range 1 + rnd.IntN(3) {
				i := rnd.IntN([]int{2, 2, 200}[rnd.IntN(3)])
				pathText += []string{fmt.Sprintf(".m%d", i), fmt.Sprintf("[%d]", i), fmt.Sprintf("[-%d]", i), ".*", fmt.Sprintf("..m%d", i), fmt.Sprintf("[%d::7]", i)}[rnd.IntN(6)]
			}
			p, _ := paths.parse([]byte(pathText))
			o, plain := k.Find("k"), flatDoc(text)
			stored := openDoc(o)
			want, _ := unlimited().find(&plain, p.steps)
			if got, _ := unlimited().find(&stored, p.steps); !slices.Equal(got, want) {
				t.Fatalf("%s selects %v, want %v", pathText, got, want)
			}
			c, action, value := call{d: plain}, rnd.IntN(3), []byte(randomValue(rnd, rnd.IntN(4000)/(1+len(want))))
			for _, n := range want {
				switch {
				case action == 0 && n.depth > 1:
					c.remove(n)
				case action == 1 && n.depth > 1:
					c.replace(n, value)
				case action == 2 && plain.kind(n) == kindArray:
					count, _ := stored.count(n)
					if wanted := c.appendTo(n, value); count != wanted {
						t.Fatalf("%s has %d elements, want %d", pathText, count, wanted)
					}
				}
			}
			if len(c.edits) == 0 {
				continue
			}
			edits, _, growth := plain.arrange(c.edits)
			text = plain.appendEdited(nil, 0, plain.size, edits)
			new(editor).apply(o, &stored, edits, stored.size+growth)
			if stored = openDoc(o); !bytes.Equal(stored.value(node{}), text) || !stdjson.Valid(text) {
				t.Fatalf("after action %d on %s the document is\n%s\nwant\n%s", action, pathText, stored.value(node{}), text)
			}
		}
		stored := openDoc(k.Find("k"))
		checkMembers(t, &stored, node{})
	}
}

func TestMemoryIsCloseToTheText(t *testing.T) {
	k, rnd := moduletest.New(t, Type{}), rand.New(rand.NewPCG(3, 4))
	for _, size := range []int{1000, 4200, 7000, 50_000, 1 << 20} {
		text := "[0"
		for len(text) < size {
			text += strings.Repeat(`,{"name":"somebody","id":12345}`, 1+size/3000)
		}
		k.Do("JSON.SET", "k", "$", text+"]")
		if used := k.Find("k").MemUsed(); used > len(text)*12/10 {
			t.Errorf("%d bytes of text take %d", len(text), used)
		}
	}
	for bits, most := range map[int]int{64: 7 * 1536, 32: 6 * 1536} {
		var numbers []string
		for range 1536 {
			numbers = append(numbers, strconv.FormatFloat(float64(rnd.Float32()), 'f', -1, bits))
		}
		k.Do("JSON.SET", "k", "$", `{"embedding":[`+strings.Join(numbers, ",")+"]}")
		if used := k.Find("k").MemUsed(); used > most {
			t.Errorf("1536 singles, printed with %d bits, take %d bytes", bits, used)
		}
	}
}

func TestChangeOfOneFieldKeepsTheOtherChunks(t *testing.T) {
	k := moduletest.New(t, Type{})
	k.Do("JSON.SET", "k", "$", `{"blob":"`+strings.Repeat("x", 100_000)+`","list":[0`+strings.Repeat(`,{"n":1}`, 20_000)+`]}`)
	before := slices.Clone(openDoc(k.Find("k")).chunks)
	k.Do("JSON.SET", "k", "$.list[1].n", `"longer"`)
	changed := 0
	for i, c := range openDoc(k.Find("k")).chunks {
		if c.ref != before[i].ref {
			changed += int(c.length)
		}
	}
	if changed == 0 || changed > 2*chunkBytes {
		t.Errorf("%d bytes were rewritten", changed)
	}
}

func TestPathWorkIsBounded(t *testing.T) {
	k := withMaxMemory(t, 1<<30, `[[[[1]]]]`)
	if got := k.Do("JSON.TYPE", "k", "$"+strings.Repeat("[0"+strings.Repeat(",0", 1000)+"]", 4)); got != "-"+errWork.redis {
		t.Errorf("got %.80s", got)
	}
}

func TestFilterComparesWithTheRootOfEachDocument(t *testing.T) {
	k := moduletest.New(t, Type{})
	k.Line(`JSON.MSET a $ {"list":[1,2,3],"least":2} b $ {"list":[1,2,3],"least":3}`)
	if got, want := k.Line("JSON.MGET a b $.list[?(@>=$.least)]"), "[[2,3] [3]]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestReplicasSkipTheTripletsThatThePrimarySkips(t *testing.T) {
	primary, replica := moduletest.New(t, Type{}), moduletest.New(t, Type{})
	replica.Expire = command.ExpireIgnore
	deep := strings.Repeat(`{"a":`, 100) + "1" + strings.Repeat("}", 100)
	for _, call := range [][]string{{"JSON.SET", "k", "$", "{}"}, {"JSON.MSET", "k", "$", deep, "k", "$" + strings.Repeat(".a", 100), deep, "k", "$.b", "2"}} {
		primary.Do(call...)
		primary.ReplayOn(t, replica)
	}
	if got, want := replica.Line("JSON.GET k"), primary.Line("JSON.GET k"); got != want || !strings.HasSuffix(got, `"b":2}`) {
		t.Errorf("the replica has %s, want %s", got, want)
	}
}

func TestCBOR(t *testing.T) {
	for in, want := range map[string]string{
		"a2616101616283f5f6f4":                 `{"a":1,"b":[true,null,false]}`,
		"83201bffffffffffffffff3863":           `[-1,18446744073709551615,-100]`,
		"83f94000fa3fc00000fb3ff199999999999a": `[2.0,1.5,1.1]`,
		"9f7f6161610affbf6161a0ffff":           `["a\n",{"a":{}}]`,
		"d8404201ff":                           `[1,255]`,
		"d84d44ffff0200":                       `[-1,2]`,
		"d85544cdcc8c3f":                       `[1.1]`,
		"d85442003e":                           `[1.5]`,
		"da0001000042c03f":                     `[1.5]`,
		"d85543000000":                         "",
		"9b7fffffffffffffff":                   "",
		"0101":                                 "",
	} {
		b, _ := hex.DecodeString(in)
		if got, ok := fromCBOR(b); ok != (want != "") || ok && string(got) != want {
			t.Errorf("fromCBOR(%s) = %s, %v, want %s", in, got, ok, want)
		}
	}
}

func TestOlderEncodings(t *testing.T) {
	k := moduletest.New(t, Type{})
	for want, payload := range map[string]string{
		`{"a":[null,"s",1.5,-3,true]}`: moduletest.Payload(typeName, encodingTree, 32, 1, 128, "a", 64, 5, 1, 2, "s", 4, 1.5, 8, -3, 16, "1"),
		`[1]`:                          moduletest.Payload(typeName, encodingIndexed, "[ 1 ]", 1, "index", "path"),
		`{"a":1}`:                      moduletest.Payload(typeName, encodingCBOR, "\xa1\x61a\x01"),
	} {
		if k.Do("RESTORE", "k", "0", payload, "REPLACE"); k.Do("JSON.GET", "k") != want {
			t.Errorf("got %s, want %s", k.Do("JSON.GET", "k"), want)
		}
	}
}

// FuzzParse compares the parser with encoding/json. Canonical text must also stay as it is, and come back
// from its packed form.
func FuzzParse(f *testing.F) {
	for _, s := range []string{` { "a" : [1, 2.50, 1e2, -0], "a\u0062":"\ud83d\ude00\/\u001f", "ab":{} } `, "[0.000001,1e400]", `"\ud800"`,
		"[" + strings.Repeat("0.30000001192092896,", 9) + "1e-7]"} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		for _, valkey := range []bool{false, true} {
			p := parser{valkey: valkey, limit: 128}
			got, depth := p.parse(text)
			var want, have any
			err := stdjson.Unmarshal(text, &want)
			if got == nil {
				if err == nil && p.fault != faultDepth && utf8.Valid(text) && p.fault != "invalid escape" {
					t.Fatalf("refused: %s", p.errorReply())
				}
				continue
			}
			if err != nil || stdjson.Unmarshal(got, &have) != nil || utf8.Valid(text) && !reflect.DeepEqual(have, want) {
				t.Fatalf("got %s; encoding/json has %v, %v", got, want, err)
			}
			got = bytes.Clone(got)
			if again, _ := p.parse(got); !bytes.Equal(again, got) || !bytes.Equal(unpack(nil, pack(nil, got)), got) {
				t.Fatalf("%s becomes %s, and unpacked %s", got, again, unpack(nil, pack(nil, got)))
			}
			if measured, _ := measure(got); measured > depth {
				t.Fatalf("depth %d, want %d", depth, measured)
			}
		}
	})
}

// FuzzCommands tries any path and value with each command. The document must stay canonical.
func FuzzCommands(f *testing.F) {
	for _, path := range []string{"$..*", ".a[1:-1:2]", `$..[?(@.b>1 && (@.c=~"x" || $.a[0]==@))]`, `$['a',"o"][0,0,-1]`,
		`$.a[?!(@ in [1,{'b':2}]) && -length(@) % 2 < $.a.index(1) || @~ anyof $.o~]`, `$..b.append(concat("a",$..c), $.a[:2].stddev())`, "o.new", "\xd0", "$['\xd0']"} {
		f.Add(path, `{"b":null,"d":{"e":null}}`)
	}
	k := moduletest.New(f, Type{})
	f.Fuzz(func(t *testing.T, path, value string) {
		for _, k.Env.Valkey = range []bool{false, true} {
			for _, line := range []string{"GET", "SET v", "MERGE v", "DEL", "CLEAR", "TOGGLE", "NUMINCRBY v", "NUMPOWBY v", "STRAPPEND v", "ARRAPPEND v",
				"ARRINSERT 0 v", "ARRINDEX v", "ARRPOP", "ARRTRIM 1 1", "OBJKEYS", "RESP", "TYPE"} {
				k.Do("JSON.SET", "k", "$", `{"a":[1,2.5,[true,"s"],{"b":2,"c":"x"}],"o":{"a":[],"b":{"b":null}}}`)
				name, rest, _ := strings.Cut(line, " ")
				args := append([]string{"JSON." + name, "k", path}, strings.Fields(rest)...)
				if strings.HasSuffix(line, "v") {
					args[len(args)-1] = value
				}
				if k.Do(args...); k.Find("k").Exists() {
					text := withoutMarks(openDoc(k.Find("k")).appendAll())
					if again, _ := (&parser{valkey: k.Env.Valkey, limit: 128}).parse(text); !bytes.Equal(again, text) {
						t.Fatalf("%q leaves %s", args, text)
					}
				}
			}
		}
	})
}

func (d doc) appendAll() []byte { return d.value(node{}) }

func FuzzDecode(f *testing.F) {
	moduletest.FuzzDecode(f, Type{}, []string{"JSON.GET k $..*", "JSON.DEL k $.*"},
		moduletest.Payload(typeName, encodingTree, 32, 1, 128, "a", 64, 2, 4, 1.5, 16, "1"),
		moduletest.Payload(typeName, encodingText, `{"a":[1,2.5]}`),
		moduletest.Payload(typeName, encodingCBOR, "\xa2\x61a\x9f\x01\xff\x61b\xd8\x55\x44\xcd\xcc\x8c\x3f"))
}
