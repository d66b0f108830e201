package restorer

import (
	"fmt"
	"strconv"

	"github.com/skeindb/skein/internal/base/compat"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/tools/dataset"
)

// A larger value is sent as commands, because it may exceed proto-max-bulk-len.
const maxPayload = 256 << 20

// adapt returns a key as the target is to get it, and whether it can be sent whole, in one command. It shifts the TTLs of
// fields and members. Redis and Valkey cannot read each other's format of such a hash; Skein reads both.
func (t *target) adapt(k *dataset.Key, shiftMs int64) (_ *dataset.Key, whole bool, err error) {
	whole = k.Type == rdb.TypeString || len(k.Body) <= maxPayload
	if !t.onlySkein && k.Type != rdb.TypeString {
		k = t.withBacklens(k)
	}
	if !k.Type.HasElementTTLs() {
		return k, whole, nil
	}

	fromValkey := k.Type == rdb.TypeHashValkey
	toValkey := fromValkey
	if info := t.Primaries[t.Owners[t.slotOf(k)]].Info; info["skein_version"] == "" {
		toValkey = info["valkey_version"] != ""
	}
	if shiftMs == 0 && toValkey == fromValkey {
		return k, whole, nil
	}

	adapted := *k
	adapted.Type, adapted.Body, err = rdb.ShiftFieldTTLs(k.Type, k.Body, shiftMs, toValkey)
	if err != nil {
		return nil, false, fmt.Errorf("key %.100q: %w", k.Name, err)
	}
	const otherArguments = 256
	size := len(adapted.Name) + len(adapted.Body) + otherArguments
	return &adapted, size <= leastBulkLimit || size <= t.commandLimit(), nil
}

// withBacklens returns a key whose listpacks have the form that its node reads.
func (t *target) withBacklens(k *dataset.Key) *dataset.Key {
	form := ds.LongBacklens
	if compat.NeedsShortBacklens(t.Primaries[t.Owners[t.slotOf(k)]].Info) {
		form = ds.ShortBacklens
	}
	adapted := *k
	adapted.Body = rdb.WithBacklens(k.Type, k.Body, form)
	return &adapted
}

// askCommandLimit returns the bytes of a command that all primaries are known to accept, up to maxPayload.
func (t *target) askCommandLimit() int {
	least := maxPayload
	for _, p := range t.Primaries {
		for _, directive := range []string{"proto-max-bulk-len", "client-query-buffer-limit"} {
			v, err := t.Ask(p.Addr, "CONFIG", "GET", directive)
			if err != nil || len(v.Elems) != 2 {
				return leastBulkLimit
			}
			limit, _ := strconv.Atoi(v.Elems[1].Text())
			least = min(least, limit)
		}
	}
	return least
}
