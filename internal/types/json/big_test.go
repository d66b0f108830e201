package json

import (
	"bytes"
	stdjson "encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"runtime"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/types/module/moduletest"
)

// checkMembers checks that a search finds the members of the objects from n down.
func checkMembers(t *testing.T, d *doc, n node) {
	for child := range d.children(n) {
		if d.kind(n) == kindObject {
			if got, _ := d.member(n, d.name(child)); got != child {
				t.Fatalf("the member %s is found at %v, want %v", d.name(child), got, child)
			}
		}
		checkMembers(t, d, child)
	}
}

func object(members int, value string) string {
	var text []byte
	for i := range members {
		text = fmt.Appendf(text, `,"m%d":%s`, i, value)
	}
	return "{" + string(text[1:]) + "}"
}

// Big objects with the same names grow and shrink side by side, and always answer as maps do.
func TestObjectsAgainstAModel(t *testing.T) {
	k, rnd := moduletest.New(t, Type{}), rand.New(rand.NewPCG(7, 8))
	k.Line("JSON.SET k $ [{},{},{}]")
	model := []map[string]string{{}, {}, {}}
	marshal := func(v any) string { text, _ := stdjson.Marshal(v); return string(text) }
	for step := range 8000 {
		i, name, value := rnd.IntN(3), fmt.Sprint("m", rnd.IntN(400)), strings.Repeat("a\"\x01", rnd.IntN(8))
		if rnd.IntN(20) == 0 {
			name, value = fmt.Sprint("m", rnd.IntN(4)), strings.Repeat(value, 100)
		}
		m, path, shrinking := model[i], fmt.Sprintf("$[%d].%s", i, name), step/2000%2 == 1
		old, exists := m[name]
		if got := k.Do("JSON.STRLEN", "k", path); exists && got != fmt.Sprint([]int{len(old)}) || !exists && got != "[]" {
			t.Fatalf("step %d: %s has the length %s, want %d (exists: %v)", step, path, got, len(old), exists)
		}
		switch action := rnd.IntN(100); {
		case action == 0:
			patch := map[string]any{}
			for range rnd.IntN(300) {
				name := fmt.Sprint("m", rnd.IntN(400))
				if patch[name], m[name] = name, name; shrinking || rnd.IntN(3) == 0 {
					patch[name] = nil
					delete(m, name)
				}
			}
			k.Do("JSON.MERGE", "k", fmt.Sprintf("$[%d]", i), marshal(patch))
		case action < 50 && exists:
			k.Do("JSON.STRAPPEND", "k", path, marshal(value))
			m[name] += value
		case action > 90 || shrinking:
			k.Do("JSON.DEL", "k", path)
			delete(m, name)
		default:
			k.Do("JSON.SET", "k", path, marshal(value))
			m[name] = value
		}
		if step%200 == 0 {
			var got []map[string]string
			if err := stdjson.Unmarshal([]byte(k.Line("JSON.GET k")), &got); err != nil || !reflect.DeepEqual(got, model) {
				t.Fatalf("step %d: the document differs from the model (%v)", step, err)
			}
		}
	}
}

func TestSearchForAMemberScansFewChunks(t *testing.T) {
	k := moduletest.New(t, Type{})
	k.Do("JSON.SET", "k", "$", object(50_000, "1"))
	for name, want := range map[string]bool{`"m30000"`: true, `"m49999"`: true, `"none"`: false} {
		d := openDoc(k.Find("k"))
		if _, ok := d.member(node{}, []byte(name)); ok != want || d.effort > 4*chunkBytes {
			t.Errorf("%s: found: %v, after scanning %d bytes", name, ok, d.effort)
		}
	}
}

func TestLongStringGrowsInPlace(t *testing.T) {
	k, copies := moduletest.New(t, Type{}), 0
	k.Do("JSON.SET", "k", "$", `{"log":"`+strings.Repeat("a", 100_000)+`"}`)
	for range 1000 {
		before := openDoc(k.Find("k")).chunks[1].ref
		if k.Line(`JSON.STRAPPEND k $.log "0123456789"`); openDoc(k.Find("k")).chunks[1].ref != before {
			copies++
		}
	}
	if copies > 1 {
		t.Errorf("the string was copied %d times", copies)
	}
}

func TestMSetWithAWildcardDoesNotCopyTheDocument(t *testing.T) {
	k, text := moduletest.New(t, Type{}), `{"few":[1,2],"map":`+object(100_000, "1")+"}"
	k.Do("JSON.SET", "k", "$", text)
	argv := bytes.Fields([]byte("JSON.MSET" + strings.Repeat(" k $.map.m5 2 k $.few[*] 3", 10)))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	k.Run(argv...)
	runtime.ReadMemStats(&after)
	if n, got := after.TotalAlloc-before.TotalAlloc, k.Line("JSON.GET k .few"); n > uint64(len(text)) || got != "[3,3]" {
		t.Errorf("%s, after allocating %d bytes for a document of %d", got, n, len(text))
	}
}

func BenchmarkMember(b *testing.B) {
	for _, valueBytes := range []int{1, 1000} {
		value := `"` + strings.Repeat("a", valueBytes) + `"`
		for _, job := range [][]string{{"read", "JSON.GET k $.m%d"}, {"change", "JSON.SET k $.m%d " + value},
			{"add-delete", "JSON.SET k $.new%d " + value, "JSON.DEL k $.new%d"}} {
			for _, members := range []int{1000, 100_000} {
				b.Run(fmt.Sprintf("%s/bytes=%d/members=%d", job[0], valueBytes, members), func(b *testing.B) {
					k := moduletest.New(b, Type{})
					k.Do("JSON.SET", "k", "$", object(members, value))
					for i := 0; b.Loop(); i++ {
						for _, line := range job[1:] {
							k.Run(bytes.SplitN(fmt.Appendf(nil, line, i*7919%members), []byte{' '}, 4)...)
						}
					}
				})
			}
		}
	}
}
