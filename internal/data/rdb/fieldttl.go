package rdb

import "cmp"

// ShiftFieldTTLs returns a hash whose fields expire shiftMs later, in Valkey's format or in that of Redis. t is a type
// that HasFieldTTLs.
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

	to, out := TypeHashValkey, make([]byte, 0, len(body))
	if firstMs == 0 {
		to = TypeHash
	} else if !valkey {
		to, out = TypeHashTTL, AppendMs(out, firstMs)
	}
	out = AppendLen(out, fields)
	err = each(func(e *Elem) {
		if to == TypeHashTTL {
			out = AppendLen(out, uint64(max(e.ExpireAtMs-firstMs+1, 0))) // 0 if it does not expire
		}
		out = AppendString(AppendString(out, e.Str, false), e.Value, false)
		if to == TypeHashValkey {
			out = AppendMs(out, cmp.Or(e.ExpireAtMs, ValkeyNever))
		}
	})
	return to, out, err
}
