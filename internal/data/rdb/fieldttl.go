package rdb

import "cmp"

// AppendElementTime appends when an element of TypeHashTTL or TypeSetTTL expires, 0 for never. firstMs is the time with which the body begins.
func AppendElementTime(dst []byte, atMs, firstMs int64) []byte {
	if atMs != 0 {
		atMs += 1 - firstMs
	}
	return AppendLen(dst, uint64(atMs))
}

// ShiftFieldTTLs returns a value whose elements expire shiftMs later. t is a type that HasElementTTLs. A hash gets Valkey's
// format or that of Redis.
func ShiftFieldTTLs(t Type, body []byte, shiftMs int64, valkey bool) (Type, []byte, error) {
	each := func(visit func(e *Elem)) error {
		r := &Reader{}
		r.s.resetBytes(body)
		r.value.open(&r.s, t)
		for e := (Elem{}); r.value.Next(&e); {
			if e.ExpireAtMs != 0 {
				e.ExpireAtMs = max(e.ExpireAtMs+min(shiftMs, maxFieldTTLMs-e.ExpireAtMs), 1)
			}
			visit(&e)
		}
		return r.value.Err()
	}

	var fields uint64
	var firstMs int64
	err := each(func(e *Elem) {
		fields++
		if e.ExpireAtMs != 0 && (firstMs == 0 || e.ExpireAtMs < firstMs) {
			firstMs = e.ExpireAtMs
		}
	})
	if err != nil {
		return 0, nil, err
	}

	plain, to := TypeHash, TypeHashTTL
	if t.isTimedSet() {
		plain, to = TypeSet, TypeSetTTL
	} else if valkey {
		to = TypeHashValkey
	}
	if firstMs == 0 {
		to = plain
	}

	out := make([]byte, 0, len(body))
	if to.beginsWithTime() {
		out = AppendMs(out, firstMs)
	}
	out = AppendLen(out, fields)
	err = each(func(e *Elem) {
		if to.beginsWithTime() {
			out = AppendElementTime(out, e.ExpireAtMs, firstMs)
		}
		out = AppendString(out, e.Str, false)
		if plain == TypeHash {
			out = AppendString(out, e.Value, false)
		}
		if to == TypeHashValkey {
			out = AppendMs(out, cmp.Or(e.ExpireAtMs, ValkeyNever))
		}
	})
	return to, out, err
}
