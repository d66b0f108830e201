package indexdefs

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/search/schema"
)

const everyOption = `FT.CREATE i ON JSON PREFIX 2 a b FILTER @n>1 LANGUAGE German LANGUAGE_FIELD $.l SCORE 0.5 SCORE_FIELD $.s PAYLOAD_FIELD $.p NOFREQS NOHL
	STOPWORDS 1 Der SKIPINITIALSCAN SCHEMA $.t AS t TEXT WEIGHT 2 NOSTEM SORTABLE weight NUMERIC $.g TAG SEPARATOR ; CASESENSITIVE INDEXEMPTY
	$.v VECTOR HNSW 8 TYPE FLOAT16 DIM 3 DISTANCE_METRIC IP M 8 INDEXMISSING $.at GEO`

func replay(s Set, line string) (Set, error) {
	return s.Replay(0, schema.Bytes(strings.Fields(line)...))
}

func TestRefusalsNameTheCause(t *testing.T) {
	for line, want := range map[string]string{
		"SCHEMA a GEOSHAPE": "GEOSHAPE is not supported", "SCHEMA a TEXT PHONETIC dm:en": "PHONETIC", "TEMPORARY 5 SCHEMA a TAG": "TEMPORARY",
		"SCHEMA a VECTOR SVS-VAMANA 0": "SVS-VAMANA", "SCHEMA a VECTOR FLAT 2 TYPE FLOAT32": "DIM", "SCHEMA a TAG a TEXT": "Duplicate field",
		"ON JSON SCHEMA $[ TAG": "JSONPath", "LANGUAGE klingon SCHEMA a TAG": "klingon", "PREFIX 99999999999 a": "PREFIX",
	} {
		if s, err := replay(nil, "FT.CREATE i "+line); len(s) > 0 || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want an error with %q", line, err, want)
		}
	}
}

// Nodes make changes and exchange their sets at random. In the end the order of merging does not matter.
func TestSetsConverge(t *testing.T) {
	rnd, nodes := rand.New(rand.NewPCG(1, 2)), make([]Set, 3)
	for i := range 500 {
		n, name := &nodes[rnd.IntN(3)], rnd.IntN(3)
		format := []string{"FT.CREATE %d SCHEMA f%d TAG", "FT.ALTER %d SCHEMA ADD f%d TAG", "FT.DROPINDEX %[1]d", "FT.ALIASUPDATE a %[1]d"}[rnd.IntN(4)]
		if *n, _ = replay(*n, fmt.Sprintf(format, name, i)); rnd.IntN(4) == 0 {
			*n = n.Merge(nodes[rnd.IntN(3)])
		}
		if a, b := nodes[0].Merge(nodes[1]).Merge(nodes[2]), nodes[2].Merge(nodes[1].Merge(nodes[0])); !bytes.Equal(a.Encode(), b.Encode()) {
			t.Fatalf("step %d: the order matters", i)
		}
	}
}

func TestADropSparesAnotherIndexOfTheSameName(t *testing.T) {
	ours, _ := replay(nil, "FT.CREATE i SCHEMA a TAG")
	theirs := Set{Set{}.newRecord(0, ours[0].Def, 1000).Tombstone(2000)}
	if ours.Merge(theirs).Find(0, "i") == nil {
		t.Error("a node from another cluster has dropped the index")
	}
}

// That can happen when two clusters are joined.
func TestTwoIndexesOfOneName(t *testing.T) {
	older, _ := replay(nil, "FT.CREATE i SCHEMA a TAG")
	newer, _ := replay(nil, "FT.CREATE i PREFIX 1 p SCHEMA a TAG")
	newer = Set{older.newRecord(0, newer[0].Def, 0)}
	both := older.Merge(newer)
	if len(older.Lost(both)) != 0 || len(newer.Lost(both)) != 1 {
		t.Error("only the newer index must be reported as lost")
	}
	if _, err := replay(both, "FT.DROPINDEX i DD"); err == nil {
		t.Error("documents are deleted by an ambiguous name")
	}
}

func moduleItems(format rdb.IndexFormat, encoding int, items ...any) *rdb.Indexes {
	for i, item := range items {
		if n, ok := item.(int); ok {
			items[i] = uint64(n)
		}
	}
	return &rdb.Indexes{Format: format, Encoding: encoding, Items: items}
}

func redisSample() *rdb.Indexes {
	return moduleItems(rdb.RedisIndexes, 26, 2,
		"shapes\x00", 0x53, 1, "s\x00", 0, 32, 0, -1, 0, "HASH\x00", 1, "\x00", 0, 0, 0, 0, 1.0, 0, 0, 0, 0,
		"i\x00", 0x153, 2, "t\x00", 1, "$.t\x00", 1, 2, -1, 0, 2.0, "v\x00", 1, "$.v\x00", 16, 0, -1, 8, 2, 1, 1024, 0, 2, 2, 0, 8, 100, 20, 0.5,
		"JSON\x00", 1, "p:\x00", 0, 0, 0, 0, 1.0, 9, 0, 1, "dog\x00", 1, "g\x00", 0, 1, "alias\x00")
}

func valkeySample() *rdb.Indexes {
	field := func(number byte, content string) string {
		return string([]byte{number<<3 | 2, byte(len(content))}) + content
	}
	tag := field(1, "t") + field(2, "tag") + field(3, field(3, field(1, "|")+"\x10\x01"))
	vector := field(1, "v") + field(2, "v") + field(3, field(1, "\x08\x03\x18\x02\x20\x01"+field(7, "")))
	index := field(1, "i") + field(2, "p:") + "\x18\x01" + field(6, tag) + field(6, vector) + "\x40\x02"
	return moduleItems(rdb.ValkeyIndexes, 1, 0x10000, 1, "\x08\x01\x10\x01"+field(3, index), "\x08\x01", "")
}

func TestDefinitionsOfOtherServers(t *testing.T) {
	s, err := Set{}.Load(redisSample())
	want := "[[FT.CREATE i ON JSON PREFIX 1 p: LANGUAGE german SCHEMA $.t AS t TEXT WEIGHT 2 NOSTEM $.v AS v VECTOR HNSW 14 TYPE FLOAT32 DIM 2 " +
		"DISTANCE_METRIC COSINE M 8 EF_CONSTRUCTION 100 EF_RUNTIME 20 EPSILON 0.5] [FT.ALIASUPDATE alias i] [FT.SYNUPDATE i g dog]]"
	if len(s) != 1 || fmt.Sprint(s[0].Commands()) != want || !strings.Contains(fmt.Sprint(err), `"shapes": ERR The field type GEOSHAPE`) {
		t.Errorf("Redis: %q, %v", s.Encode(), err)
	}
	s, err = Set{}.Load(valkeySample())
	want = "[[FT.CREATE i ON HASH PREFIX 1 p: SCHEMA tag AS t TAG SEPARATOR | CASESENSITIVE v AS v VECTOR FLAT 6 TYPE FLOAT32 DIM 3 DISTANCE_METRIC IP]]"
	if err != nil || s[0].DB != 2 || fmt.Sprint(s[0].Commands()) != want {
		t.Errorf("Valkey: %q, %v", s.Encode(), err)
	}
}

func TestNewerEncodingsOfRedis(t *testing.T) {
	want, _ := Set{}.Load(redisSample())
	for _, tt := range []struct {
		encoding int
		extra    []any // after EPSILON
		refusal  string
	}{
		{27, []any{1}, ""},
		{28, []any{0, 0, 1}, ""},
		{29, []any{0, 0, 0}, ""},
		{27, nil, errDamaged.Error()},
		{28, []any{1, 1024, 0}, "COMPRESSION"},
		{30, []any{0, 0, 0}, "encoding 30"},
	} {
		list := redisSample().Items
		list = slices.Insert(list, slices.Index(list, any(0.5))+1, tt.extra...)
		got, err := Set{}.Load(moduleItems(rdb.RedisIndexes, tt.encoding, list...))
		loaded := len(got) == 1 && fmt.Sprint(got[0].Commands()) == fmt.Sprint(want[0].Commands())
		if loaded != (tt.refusal == "") || !strings.Contains(fmt.Sprint(err), tt.refusal) {
			t.Errorf("encoding %d with %v: %q, %v", tt.encoding, tt.extra, got.Encode(), err)
		}
	}
}

func TestCommandsOfARedisPrimary(t *testing.T) {
	var s Set
	for _, line := range []string{"FT._CREATEIFNX a SCHEMA x TAG", "_FT._CREATEIFNX a SCHEMA y TAG", "FT._ALTERIFNX a SCHEMA ADD x TAG", "FT._ALIASDELIFX b",
		"FT._ALIASADDIFNX b a", "FT.CREATE c SCHEMA x TAG", "FT._DROPINDEXIFX c _FORCEKEEPDOCS", "FT._DROPINDEXIFX c"} {
		var err error
		if s, err = replay(s, line); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
	}
	if len(s.Visible()) != 1 || s.Find(0, "b").Def.Field("x") != 0 {
		t.Errorf("the result is %q", s.Encode())
	}
}

// checkReadable fails unless a snapshot would give s back.
func checkReadable(t *testing.T, s Set) {
	back, err := Decode(s.Encode())
	if err != nil || !slices.EqualFunc(back, s, func(a, b *Record) bool { return fmt.Sprint(a.Def, a.Aliases) == fmt.Sprint(b.Def, b.Aliases) }) {
		t.Fatalf("%q is read as %q: %v", s.Encode(), back.Encode(), err)
	}
}

func FuzzCreate(f *testing.F) {
	if _, err := replay(nil, everyOption); err != nil {
		f.Fatal(err)
	}
	f.Add(strings.TrimPrefix(everyOption, "FT.CREATE"))
	f.Add("i SCHEMA a TEXT sortable AS tag TAG")
	f.Fuzz(func(t *testing.T, args string) {
		s, _ := replay(nil, "FT.CREATE "+args)
		checkReadable(t, s)
	})
}

func FuzzLoad(f *testing.F) {
	s, _ := replay(nil, everyOption)
	f.Add(s.Encode(), uint8(40), uint64(7))
	f.Add([]byte(valkeySample().Items[2].(string)), uint8(3), uint64(1<<63))
	f.Fuzz(func(t *testing.T, data []byte, at uint8, number uint64) {
		redis, valkey := redisSample(), valkeySample()
		redis.Items[int(at)%len(redis.Items)], valkey.Items[2] = number, string(data)
		for _, d := range []*rdb.Indexes{{Format: rdb.SkeinIndexes, Encoded: data}, redis, valkey} {
			s, _ := Set{}.Load(d)
			checkReadable(t, s)
		}
	})
}

// Files have definitions in this form since commit 784a6e93.
func TestStoredFormStaysReadable(t *testing.T) {
	stored := resp.AppendCommandStrings(nil, strings.Fields("5 6 2 1 alias 1 g 2 a b i ON HASH PREFIX 1 p SCHEMA f AS g TAG SEPARATOR ,")...)
	s, err := Decode(resp.AppendCommandStrings(stored, "7", "8"))
	const want = "[[FT.CREATE i ON HASH PREFIX 1 p SCHEMA f AS g TAG SEPARATOR ,] [FT.ALIASUPDATE alias i] [FT.SYNUPDATE i g a b]]"
	if err != nil || len(s) != 2 || s[1].Def != nil || fmt.Sprint(s.Find(2, "alias").Commands()) != want {
		t.Errorf("got %q, %v", s.Encode(), err)
	}
}
