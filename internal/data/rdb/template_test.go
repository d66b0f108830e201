package rdb

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
)

// The input in this file is built from the description in template.go. No file of Redis 8.10 was available.

func packed(elements ...string) string {
	var b ds.SliceBuf
	ds.LPInit(&b)
	for _, e := range elements {
		ds.LPAppend(&b, []byte(e))
	}
	return string(AppendString(nil, b.B, false))
}

const (
	template7     = "\xf2\x07\x02\x02id\x04name"
	plainHashBody = "\x02\x02id\xc0\x05\x04name\x03ann"
)

// templatedHashes are the type and the body of each form of the hash in plainHashBody.
func templatedHashes() []string {
	return []string{"\x1e" + packed("7", "5", "ann"), "\x20\x07\x015\x03ann",
		"\x1d\x00" + packed("id", "name") + packed("99", "5", "ann"), "\x1d\x01\x02\x02id\x04name" + packed("0", "5", "ann"),
		"\x1f\x00" + packed("id", "name") + "\x015\x03ann", "\x1f\x01\x02\x02id\x04name\x015\x03ann"}
}

// templatedFile returns a file with the values under the keys k0, k1 and so on.
func templatedFile(values ...string) []byte {
	file := []byte("REDIS0015" + template7 + "\xfe\x00")
	for i, v := range values {
		file = append(AppendString(append(file, v[0]), fmt.Append(nil, "k", i), false), v[1:]...)
	}
	return ended(file)
}

func TestHashesWithTemplates(t *testing.T) {
	values := slices.Repeat(templatedHashes(), 2000) // several blocks of a load
	file, st := templatedFile(values...), newStore(t)
	if _, err := Load(NewReader(bytes.NewReader(file)), st, &LoadOptions{Limits: store.DefaultLimits()}); err != nil {
		t.Fatal(err)
	}
	for i := range values {
		var o store.Obj
		key := fmt.Append(nil, "k", i)
		if !st.DB(0).Find(hashslot.Slot(key), store.Hash(key), key, &o) || string(AppendBody(nil, &o, store.EncodeOptions{})) != packed("id", "5", "name", "ann") {
			t.Fatalf("%q is not loaded as a plain hash", values[i])
		}
	}
	file = templatedFile(templatedHashes()...)
	if _, err := Check(iotest.OneByteReader(bytes.NewReader(file)), AllTypes, "test", 0, io.Discard); err != nil {
		t.Error(err)
	}
	var salvaged bytes.Buffer
	if keys, _, err := Salvage(&salvaged, file, AllTypes, io.Discard); err != nil || keys != 6 || strings.Count(salvaged.String(), plainHashBody) != 6 {
		t.Errorf("Salvage = %d keys, %v: %q", keys, err, salvaged.Bytes())
	}
	for _, v := range templatedHashes()[2:] { // a primary sends them without a checksum
		if body, err := open(t, []byte(v+"\x0f\x00\x00\x00\x00\x00\x00\x00\x00\x00")).plainBody(); err != nil || string(body) != plainHashBody {
			t.Errorf("the payload %q gives %q, %v", v, body, err)
		}
	}
}

func TestUnreadableValueIsRefusedByItsKey(t *testing.T) {
	for name, value := range map[string]string{
		"an unknown type":     "\x21\x00",
		"an unknown template": "\x20\x08\x015\x03ann",
		"too few values":      "\x1e" + packed("7", "5"),
		"no id":               "\x1e" + packed("x", "5", "ann"),
		"an unknown format":   "\x1f\x02",
		"no fields":           "\x1f\x01\x00",
		"a field twice":       "\x1f\x01\x02\x01a\x01a\x011\x012",
	} {
		in := iotest.OneByteReader(bytes.NewReader(templatedFile(templatedHashes()[0], value)))
		if _, err := Load(NewReader(in), newStore(t), &LoadOptions{Limits: store.DefaultLimits()}); err == nil || !strings.Contains(err.Error(), `key "k1"`) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
