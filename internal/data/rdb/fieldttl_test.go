package rdb

import (
	"bytes"
	"testing"
)

// valkeyHash returns the body of a hash with one field for each time.
func valkeyHash(timesMs ...int64) []byte {
	body := AppendLen(nil, uint64(len(timesMs)))
	for i, at := range timesMs {
		body = AppendMs(AppendString(AppendString(body, []byte{'a' + byte(i)}, false), []byte("value"), false), at)
	}
	return body
}

func TestFieldTTLsAreShiftedInBothFormats(t *testing.T) {
	typ, body, err := ShiftFieldTTLs(TypeHashValkey, valkeyHash(9000, ValkeyNever, 1000, maxFieldTTLMs-1), 20, false)
	if err != nil || typ != TypeHashTTL {
		t.Fatalf("for Redis: %v, %v", typ, err)
	}
	typ, body, err = ShiftFieldTTLs(typ, body, 3, true)
	if want := valkeyHash(9023, ValkeyNever, 1023, maxFieldTTLMs); err != nil || typ != TypeHashValkey || !bytes.Equal(body, want) {
		t.Errorf("for Valkey: %v, %q, %v; want %q", typ, body, err, want)
	}
}

func FuzzShiftFieldTTLs(f *testing.F) {
	f.Add(uint8(TypeHashValkey), valkeyHash(5, ValkeyNever), int64(7), false)
	f.Fuzz(func(t *testing.T, from uint8, body []byte, shiftMs int64, valkey bool) {
		if !Type(from).HasElementTTLs() {
			return
		}
		typ, body, err := ShiftFieldTTLs(Type(from), body, shiftMs, valkey)
		if err != nil || !typ.HasElementTTLs() {
			return
		}
		if _, again, err := ShiftFieldTTLs(typ, body, 0, valkey); err != nil || !bytes.Equal(again, body) {
			t.Errorf("the result changes when it is read again: %v", err)
		}
	})
}
