package rdb

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/data/store"
)

// importOf appends what Valkey writes of a slot import that is under way.
func importOf(dst []byte, slots ...[2]uint16) []byte {
	return appendSlotImport(dst, &SlotImport{strings.Repeat("ab", 20), slots})
}

// The signature and the number of a file belong together, and only a file of Valkey
// holds what is Valkey's alone.
func TestValkeyHeaders(t *testing.T) {
	key := func(t byte, body ...byte) []byte { return append([]byte{t, 1, 'k'}, body...) }
	hash := key(22, append([]byte{1, 1, 'f', 1, 'v'}, AppendMs(nil, -1)...)...)
	for _, tt := range []struct {
		name, header string
		body         []byte
		any          bool
		want         error
	}{
		{"Valkey 9", "VALKEY080", key(0, 1, 'v'), false, nil},
		{"with a hash of its own", "VALKEY080", hash, false, nil},
		{"Valkey 9.2", "VALKEY081", hash, false, nil},
		{"with a path hash", "VALKEY081", key(23, 0), false, errPathHash},
		{"compressed in an unknown way", "VCS\x01\x03\x00\x01\x04\x22", nil, true, ErrVersion},
		{"a later Valkey", "VALKEY082", key(0, 1, 'v'), false, ErrVersion},
		{"a later Valkey, which is allowed", "VALKEY082", key(0, 1, 'v'), true, nil},
		{"a number of Redis under Valkey's name", "VALKEY012", key(0, 1, 'v'), true, ErrVersion},
		{"a number of Valkey under Redis's name", "REDIS0080", key(0, 1, 'v'), true, ErrVersion},
		{"no number", "VALKEY08x", key(0, 1, 'v'), true, ErrCorrupt},
		{"no name", "VALKEZ080", key(0, 1, 'v'), true, ErrCorrupt},
		{"a hash of Redis 7.4 in a file of Valkey", "VALKEY080", key(24, append(AppendMs(nil, 5), 1, 0, 1, 'f', 1, 'v')...), false, ErrCorrupt},
		{"an import in a file of Redis", "REDIS0012", importOf(nil, [2]uint16{1, 2}), false, ErrCorrupt},
		{"the number that the hash has in here", "VALKEY080", key(byte(TypeHashValkey), hash[3:]...), false, ErrCorrupt},
		{"the same in a file of Redis", "REDIS0011", key(byte(TypeHashValkey), hash[3:]...), false, ErrCorrupt},
		{"a time before -1", "VALKEY080", key(22, append([]byte{1, 1, 'f', 1, 'v'}, AppendMs(nil, -2)...)...), false, ErrCorrupt},
	} {
		file := ended(append([]byte(tt.header), tt.body...))
		st := newStore(t)
		s, err := Load(NewReader(bytes.NewReader(file)), st, &LoadOptions{Limits: store.DefaultLimits(), AnyVersion: tt.any})
		if !errors.Is(err, tt.want) || err == nil && s.Keys != 1 {
			t.Errorf("%s: %d keys, %v, want %v", tt.name, s.Keys, err, tt.want)
		}
	}
}

func TestPayloadsOfValkey92(t *testing.T) {
	for first, want := range map[byte]error{0: nil, 23: errPathHash} {
		if _, err := OpenDump(new(Reader), appendDumpFooter([]byte{first, 1, 'v'}, 0, 81)); !errors.Is(err, want) {
			t.Errorf("type %d: got %v, want %v", first, err, want)
		}
	}
}

// Slots that were moving in are told, whatever their number.
func TestValkeySlotImports(t *testing.T) {
	many := [][2]uint16{{0, 99}, {5000, 5000}, {16383, 16383}}
	file := importOf(importOf(AppendHeader(nil, ValkeyVersion), many...), [2]uint16{7, 8})
	file = ended(append(file, opSelectDB, 0, byte(TypeString), 1, 'k', 1, 'v'))
	s, err := Load(NewReader(bytes.NewReader(file)), newStore(t), &LoadOptions{Limits: store.DefaultLimits()})
	job := strings.Repeat("ab", 20)
	if want := []SlotImport{{job, many}, {job, [][2]uint16{{7, 8}}}}; err != nil || s.Keys != 1 || !reflect.DeepEqual(s.Imports, want) {
		t.Errorf("%+v, %v, want the imports %v", s, err, want)
	}
	for _, bad := range [][2]uint16{{2, 1}, {0, 16384}} {
		file := ended(importOf(AppendHeader(nil, ValkeyVersion), bad))
		if _, err := Load(NewReader(bytes.NewReader(file)), newStore(t), &LoadOptions{Limits: store.DefaultLimits()}); !errors.Is(err, ErrCorrupt) {
			t.Errorf("slots %v: %v", bad, err)
		}
	}
}

// timed makes hashes of both encodings whose fields expire, by Valkey's own form.
func timed(t *testing.T, st *store.Store) {
	t.Helper()
	for _, n := range []int{2, 700} {
		p := AppendLen([]byte{TypeHashValkey.Byte()}, uint64(n))
		for i := range n {
			at := int64(4102444800000 + i)
			if i%2 == 1 {
				at = 0
			}
			p = AppendMs(AppendString(AppendString(p, fmt.Append(nil, "f", i), false), fmt.Append(nil, i), false), cmp.Or(at, ValkeyNever))
		}
		var o store.Obj
		if err := put(st, fmt.Sprint("hash", n), open(t, appendDumpFooter(p, 0, ValkeyVersion)), store.DefaultLimits(), &o); err != nil {
			t.Fatal(err)
		}
		if !o.FieldsExpire() {
			t.Fatalf("encoding %v", o.Encoding())
		}
	}
}

// savedFor writes the file of a store, for a Valkey 9 or for everyone else.
func savedFor(t *testing.T, st *store.Store, valkey bool) []byte {
	t.Helper()
	var file bytes.Buffer
	c, snap := cut(t, st, RecordOptions{Compress: true, Valkey: valkey})
	w := NewWriter(&file, WriterOptions{Version: c.Version(), Compress: true, Checksum: true})
	if err := errors.Join(c.Write(snap, w, &Info{ServerVersion: "7.2.4"}), w.Close()); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

// What is written for a Valkey 9 says the same as what is written for Redis, and is
// in its version only if a hash asks for it.
func TestWriteForValkey(t *testing.T) {
	st := newStore(t)
	var o store.Obj
	if err := put(st, "s", open(t, payload(t, "string", dumps[0].hex)), store.DefaultLimits(), &o); err != nil {
		t.Fatal(err)
	}
	if got := savedFor(t, st, true); !bytes.HasPrefix(got, []byte("REDIS0010")) {
		t.Errorf("a file without such hashes begins %q", got[:HeaderLen])
	}
	timed(t, st)
	want := contents(t, st)
	for _, valkey := range []bool{false, true} {
		file := savedFor(t, st, valkey)
		if head := map[bool]string{false: "REDIS0012", true: "VALKEY080"}[valkey]; !bytes.HasPrefix(file, []byte(head)) {
			t.Errorf("the file begins %q, want %s", file[:HeaderLen], head)
		}
		if _, got := loaded(t, file); !maps.Equal(got, want) {
			t.Errorf("for Valkey %v: read again it is\n%.500v, want\n%.500v", valkey, got, want)
		}
	}
}

// Valkey 9 and this server read what the other writes: files and payloads.
func TestValkey9ThereAndBack(t *testing.T) {
	o := newOracle(t, peer(t, "valkey-server"), "--replica-read-only", "no")
	info := do(t, o.c, "info", "server")
	if strings.Contains(info, "valkey_version:8.") {
		t.Skip("valkey-server is version 8, which has no such hashes")
	}
	for _, n := range []int{1, 3, 600} {
		key := fmt.Sprint("hash", n)
		for i := range n {
			do(t, o.c, "hset", key, fmt.Sprint("f", i), strings.Repeat("v", i%70))
			if i%3 == 0 {
				do(t, o.c, "hpexpireat", key, time.Now().Add(time.Duration(100+i)*time.Hour).UnixMilli(), "fields", 1, fmt.Sprint("f", i))
			}
		}
	}
	do(t, o.c, "hset", "last", "f", "v")
	do(t, o.c, "hpexpireat", "last", int64(1)<<48-1, "fields", 1, "f")
	do(t, o.c, "set", "s", "v")
	digest := do(t, o.c, "debug", "digest")
	file := o.save(t)
	if !bytes.HasPrefix(file, []byte("VALKEY080")) {
		t.Errorf("the file begins %q", file[:HeaderLen])
	}
	st, _ := loaded(t, file)
	for _, k := range []string{"hash1", "hash3", "hash600", "last", "s"} {
		var obj store.Obj
		if !st.DB(0).Find(hashslot.Slot([]byte(k)), store.Hash([]byte(k)), []byte(k), &obj) {
			t.Fatalf("key %s is not there", k)
		}
		dump, err := ask(o.c, "dump", k)
		theirs := []byte(dump)
		if err != nil {
			t.Fatal(err)
		}
		ours := AppendValkeyDump(nil, &obj, true)
		if a, b := elements(t, open(t, theirs)), elements(t, open(t, ours)); a != b {
			t.Errorf("%s is\n%.300s there, here\n%.300s", k, a, b)
		}
		if _, err := ask(o.c, "restore", k, 0, string(ours), "replace"); err != nil {
			t.Errorf("%s: the payload is refused: %v", k, err)
		}
	}
	if got := do(t, o.c, "debug", "digest"); got != digest {
		t.Errorf("digest %s after RESTORE, want %s", got, digest)
	}
	o.load(t, savedFor(t, st, true))
	if got := do(t, o.c, "debug", "digest"); got != digest {
		t.Errorf("digest %s after the way back, want %s", got, digest)
	}
}
