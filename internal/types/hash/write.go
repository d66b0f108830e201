package hash

import (
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/fieldnames"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/collection"
	"github.com/skeindb/skein/internal/types/expiring"
	"github.com/skeindb/skein/internal/types/expiring/ttlpack"
	"github.com/skeindb/skein/internal/types/hash/row"
)

// Setting and deleting fields in every layout. pairs is field, value, field, value ... Fields and values must
// not be views of the hash.

// createWith makes the key in argument i a hash of the given fields, and returns their number.
func createWith(c *command.Ctx, i int, o *store.Obj, pairs [][]byte) int {
	table := needsTable(c, pairs)
	switch {
	case fitsDraft(c, pairs, table):
	case table:
		header := c.Create(i, o, hashtable, ds.TableHeader)
		ds.InitTable(o.Arena(), header).Reserve(len(pairs) / 2)
		return setUnshared(c, o, pairs)
	default:
		c.Create(i, o, listpack, ds.LPEmptySize)
		ds.LPInit(o)
		return setUnshared(c, o, pairs)
	}

	d := row.NewDraft(table)
	defer d.Release()
	added, id := setInDraft(c, d, pairs)
	writeDraft(o, d, id, func(size int) []byte { return c.Create(i, o, id, size) })
	return added
}

// setPairs sets fields, which then no longer expire, and returns how many are new. It changes the layout as needed.
func setPairs(c *command.Ctx, o *store.Obj, pairs [][]byte) (added int) {
	if len(pairs) == 2 {
		return int(command.BoolInt(hashSet(c, o, pairs[0], pairs[1])))
	}
	for ; len(pairs) > 0 && o.FieldsExpire(); pairs = pairs[2:] {
		added += int(command.BoolInt(hashSet(c, o, pairs[0], pairs[1])))
	}
	if isShared(o.Layout()) {
		return added + setShared(c, o, pairs)
	}
	return added + setUnshared(c, o, pairs)
}

// hashSet is setPairs for one field.
func hashSet(c *command.Ctx, o *store.Obj, field, value []byte) (added bool) {
	switch {
	case isShared(o.Layout()):
		return setShared(c, o, [][]byte{field, value}) > 0
	case o.FieldsExpire():
		added = hashSetTimed(c, o, field, value, 0)
		settleFields(o)
		return added
	}
	return setOwn(c, o, field, value, 0)
}

// setUnshared is setPairs for a hash with its own names and without times.
func setUnshared(c *command.Ctx, o *store.Obj, pairs [][]byte) (added int) {
	if o.Layout() == listpack && needsTable(c, pairs) {
		relabel(o, packed, hashLen(o))
	}
	// A record that gets many fields at once would outgrow packed before it is shared.
	if isPairs(o.Layout()) && len(pairs) >= 2*minSharedFields && fitsDraft(c, pairs, o.Layout() == packed) {
		if _, ok := recordNameBytes(o.Bytes()); ok {
			return setByDraft(c, o, pairs, o.Layout() == packed)
		}
	}
	if o.Layout() == packed && len(pairs) > 2*MaxPackedFields {
		hashConvert(o, len(pairs)/2)
	}

	reserved, recordNames := false, true
	for i := 0; i < len(pairs); i += 2 {
		if setOwn(c, o, pairs[i], pairs[i+1], 0) {
			added++
			recordNames = recordNames && isRecordName(pairs[i])
			if added == 1 {
				reserved = collection.Reserve(o, pairs[i+2:])
			}
		}
	}
	if reserved {
		o.Shrink()
	}
	if added > 1 && recordNames { // share would find the other name only at the end of the hash
		share(o)
	}
	return added
}

func setByDraft(c *command.Ctx, o *store.Obj, pairs [][]byte, table bool) int {
	d := draftOf(o, table)
	defer d.Release()
	added, id := setInDraft(c, d, pairs)
	storeDraft(o, d, id)
	return added
}

// setInDraft sets fields in a draft whose names pass isRecordName, and returns the layout for the result.
func setInDraft(c *command.Ctx, d *row.Draft, pairs [][]byte) (added int, id store.LayoutID) {
	recordNames := true
	for i := 0; i < len(pairs); i += 2 {
		if d.Set(pairs[i], pairs[i+1]) {
			added++
			recordNames = recordNames && isRecordName(pairs[i])
		}
	}
	return added, layoutFor(d, recordNames, c.Limits().HashEntries)
}

// needsTable reports whether Redis turns a listpack into a table before it sets these fields.
func needsTable(c *command.Ctx, pairs [][]byte) bool {
	l := c.Limits()
	for _, arg := range pairs {
		if len(arg) > l.HashValue {
			return true
		}
	}
	return len(pairs)/2 > l.HashEntries
}

// fitsDraft reports whether a draft can take the fields, and the result may fit into one block.
func fitsDraft(c *command.Ctx, pairs [][]byte, table bool) bool {
	size, n := 0, len(pairs)/2
	for i := 0; i < len(pairs); i += 2 {
		if len(pairs[i]) > fieldnames.MaxNameBytes || (table && isLongMapEntry(pairs[i], pairs[i+1], c.Limits().HashValue)) {
			return false
		}
		size += len(pairs[i]) + len(pairs[i+1])
	}
	if table {
		return size <= maxPackedBytes && (n <= MaxPackedFields || (n <= maxSortedFields && isRecordName(pairs[0])))
	}
	return size <= maxSharedBytes && n <= maxSharedFields
}

// setOwn sets a field of a hash that has its own names. at must be 0 unless the layout has times.
func setOwn(c *command.Ctx, o *store.Obj, field, value []byte, at int64) (added bool) {
	if id := o.Layout(); id != hashtable && id != hashtableTTL {
		makeRoom(c, o, field, value)
	}
	id := o.Layout()
	switch id {
	case hashtable:
		return hashTable(o).Set(field, value)
	case hashtableTTL:
		return ttlTable(o).Set(field, value, at)
	case listpack, packed:
		added = ds.LPSetPair(o, field, value)
	default:
		added = ttlpack.Set(o, field, value, at)
	}

	if added {
		countFields(o, 1)
	}
	n := hashLen(o)
	if n > c.Limits().HashEntries || ((id == packed || id == packedTTL) && !fitsPacked(n, len(o.Bytes()))) {
		hashConvert(o, n)
	}
	return added
}

// makeRoom changes the layout of a listpack that cannot take a field as it is.
func makeRoom(c *command.Ctx, o *store.Obj, field, value []byte) {
	const overhead = 3 * 10 // of the field, the value and the time
	size, long := len(field)+len(value), max(len(field), len(value)) > c.Limits().HashValue
	switch {
	case (long && size > maxPackedBytes) || isLongMapEntry(field, value, c.Limits().HashValue) || !ds.LPSafeToAdd(o.Bytes(), size+overhead):
		hashConvert(o, hashLen(o)+1)
	case long && o.Layout() == listpack:
		relabel(o, packed, hashLen(o))
	case long && o.Layout() == listpackTTL:
		relabel(o, packedTTL, hashLen(o))
	}
}

// hashSetTimed is hashSet with the time at which the field expires. If that is 0, the
// caller may have to call settleFields.
func hashSetTimed(c *command.Ctx, o *store.Obj, field, value []byte, at int64) (added bool) {
	if !o.FieldsExpire() {
		if at == 0 {
			return hashSet(c, o, field, value)
		}
		hashTimed(o)
	}
	lives := true
	if c.Env.Valkey && expiring.Hidden(c, o.FieldTime()) {
		_, lives = Get(c, o, field)
	}
	added = setOwn(c, o, field, value, at)
	if at != 0 {
		o.NoteFieldTime()
		c.CountTTL(1)
	}
	if !added && !lives { // it had expired
		c.ExpiredFields++
		if !overwrote(c) {
			c.Notify(1, "hexpired")
		}
		c.NameFields([][]byte{field}, 1)
		settleFields(o)
		return true
	}
	return added
}

// hashDelete removes a field. The caller must call settleFields afterwards, unless the hash
// is then empty.
func hashDelete(o *store.Obj, field []byte) (deleted bool) {
	switch o.Layout() {
	case hashtable:
		return hashTable(o).Delete(field)
	case hashtableTTL:
		return ttlTable(o).Delete(field)
	case listpack, packed:
		deleted = ds.LPDeletePair(o, field)
	case listpackTTL, packedTTL:
		deleted = ttlpack.Delete(o, field)
	default:
		return deleteOneShared(o, field)
	}
	if deleted {
		countFields(o, -1)
	}
	return deleted
}

// deleteFields is hashDelete for several fields. It calls gone with the index of each that was there.
func deleteFields(o *store.Obj, fields [][]byte, gone func(i int)) {
	if isShared(o.Layout()) && len(fields) > 1 {
		deleteShared(o, fields, gone)
		return
	}
	for i, field := range fields {
		if hashDelete(o, field) {
			gone(i)
		}
	}
}
