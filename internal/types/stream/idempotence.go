package stream

import (
	"encoding/binary"
	"fmt"
	"math/bits"

	"github.com/zeebo/xxh3"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
)

// Idempotent XADD: a producer names each request, and a repeated request adds no second entry.

func idempotenceSpecs() []*command.Spec {
	key := command.OneKey(command.RW | command.Update)
	return []*command.Spec{
		{Name: "xcfgset", Group: streamGroup, Since: "8.6.0", Arity: -2, Complexity: "O(N), N being the number of idempotent IDs that are forgotten.",
			Summary: "Sets how many idempotent IDs a stream keeps to detect duplicate XADDs, and for how long.",
			Syntax:  "key [IDMP-DURATION idmp-duration:integer] [IDMP-MAXSIZE idmp-maxsize:integer]",
			Flags:   command.Write | command.Fast, Keys: key, Run: xcfgset},
		{Name: "xidmprecord", Group: streamGroup, Since: "8.6.2", Arity: 5, Complexity: "O(log N), N being the number of entries.",
			Summary: "Records the idempotent ID of an existing entry. Used internally by the append-only file.", Syntax: "key pid iid stream-id",
			Flags: command.Write | command.DenyOOM | command.Fast, Keys: key, Run: xidmprecord},
	}
}

// request is the IDMP or IDMPAUTO option of XADD.
type request struct {
	producer []byte // nil without the option
	iid      []byte // nil with IDMPAUTO
}

// parse reads the arguments of the option.
func (r *request) parse(a *command.Args, auto bool) {
	if r.producer != nil {
		a.Fail("ERR syntax error, IDMP/IDMPAUTO specified multiple times")
	}
	switch r.producer = a.Next(); {
	case len(r.producer) == 0 && auto:
		a.Fail("ERR syntax error, IDMPAUTO requires a non-empty producer ID")
	case len(r.producer) == 0:
		a.Fail("ERR syntax error, IDMP requires a non-empty producer ID")
	case !auto:
		if r.iid = a.Next(); len(r.iid) == 0 {
			a.Fail("ERR syntax error, IDMP requires a non-empty idempotent ID")
		}
	}
}

// contentID returns the idempotent ID of IDMPAUTO. It does not depend on the order of the pairs. It
// must equal that of Redis, so that a request is recognised after a failover between the two.
func contentID(pairs [][]byte) (id [16]byte) {
	var sum, xor xxh3.Uint128
	var room [256]byte
	for text := room[:0]; len(pairs) > 0; pairs = pairs[2:] {
		text = binary.LittleEndian.AppendUint64(append(text[:0], pairs[0]...), uint64(len(pairs[0])))
		text = append(text, pairs[1]...)
		h := xxh3.Hash128(text)
		sum = xxh3.Uint128{Hi: sum.Hi + h.Hi, Lo: sum.Lo + h.Lo}
		xor = xxh3.Uint128{Hi: xor.Hi ^ h.Hi, Lo: xor.Lo ^ h.Lo}
	}
	binary.LittleEndian.PutUint64(id[:], sum.Lo^bits.RotateLeft64(xor.Hi, 1))
	binary.LittleEndian.PutUint64(id[8:], sum.Hi^bits.RotateLeft64(xor.Lo, 1))
	return id
}

// idmpGraceMs is how much longer than its duration an idempotent ID is remembered. Redis forgets them
// once a second, and a Redis replica that still knew one would drop the entry that reuses it.
const idmpGraceMs = 1000

// forgetBefore returns the time before which entries no longer count as duplicates.
func forgetBefore(c *command.Ctx, m ds.Idempotence) uint64 {
	return uint64(max(c.Now-int64(m.Info().Duration)*1000-idmpGraceMs, 0))
}

// firstEntry returns the entry that an earlier request with this idempotent ID has added.
func firstEntry(c *command.Ctx, m ds.Idempotence, producer, iid []byte) (id ds.StreamID, ok bool) {
	id, ok = m.Find(producer, iid)
	return id, ok && id.Ms >= forgetBefore(c, m)
}

// duplicate reports whether XADD repeats a request, and returns the entry of the first one. A replica
// follows its primary's decision: Redis passes a duplicate on with "*", and Skein with the first ID.
// The ID is zero if only the primary knows it.
func duplicate(c *command.Ctx, s ds.Stream, producer, iid []byte, spec idSpec) (id ds.StreamID, is bool) {
	m := s.Idempotence()
	switch {
	case c.Expire != command.ExpireIgnore:
		return firstEntry(c, m, producer, iid)
	case spec.kind == idAuto:
		id, _ = m.Find(producer, iid)
		return id, true
	}
	return spec.id, !s.Last().Less(spec.id)
}

// recordDuplicate counts a repeated request in the stream that o is on, and passes it on in a form
// that adds no entry.
func recordDuplicate(c *command.Ctx, o *store.Obj, t *trimArgs, first ds.StreamID, pairs [][]byte) {
	s := streamAt(o)
	m := s.Idempotence()
	info := m.Info()
	if c.Expire != command.ExpireIgnore && first.Ms < forgetBefore(c, m)+idmpGraceMs {
		return // a Redis replica may have forgotten the first request, and would report an error
	}
	info.Duplicates++
	m.SetInfo(info)
	usesIdempotence(o)
	c.Dirty++
	if s.Last().Less(first) { // XSETID has gone back, so a replica would take the ID for a new one
		first = ds.StreamID{}
	}
	t.propagateAdd(c, first, pairs)
}

// remember records the idempotent ID of an entry in the stream that o is on.
func remember(c *command.Ctx, o *store.Obj, producer, iid []byte, entry ds.StreamID) {
	m := streamAt(o).Idempotence()
	m.Expire(forgetBefore(c, m))
	info := m.Info()
	info.Added++
	m.SetInfo(info)
	m.Remember(producer, iid, entry)
	usesIdempotence(o)
}

func usesIdempotence(o *store.Obj) {
	if o.Layout() == tree {
		o.SetLayout(treeIdempotent)
	}
}

func xcfgset(c *command.Ctx) {
	o := c.Obj(0)
	if !c.FindWrite(1, o) {
		c.Mismatch(command.ErrNoSuchKey)
		return
	}
	if !c.Typed(o, TypeID) {
		return
	}
	m := streamAt(o).Idempotence()
	info, a := m.Info(), c.ArgsFrom(2)
	if !a.More() {
		a.Fail("ERR At least one parameter must be specified")
	}
	var haveDuration, haveSize bool
	setting := func(name, unit string, have *bool, most int64) uint64 {
		if *have {
			a.Fail("ERR " + name + " specified multiple times")
		}
		*have = true
		n := a.Int()
		if n < 1 || n > most {
			a.Fail(fmt.Sprintf("ERR %s must be between 1 and %d %s", name, most, unit))
		}
		return uint64(n)
	}
	for a.More() {
		switch {
		case a.Left() > 1 && a.Is("idmp-duration"):
			info.Duration = setting("IDMP-DURATION", "seconds", &haveDuration, rdb.MaxIdmpDuration)
		case a.Left() > 1 && a.Is("idmp-maxsize"):
			info.MaxSize = setting("IDMP-MAXSIZE", "entries", &haveSize, rdb.MaxIdmpSize)
		default:
			a.Syntax()
		}
	}
	if !a.Done() {
		return
	}
	if info != m.Info() {
		m.Clear()
		m.SetInfo(info)
		o.SetLayout(layoutFor(streamAt(o)))
		c.ChangedUnwatched(1, "")
	}
	c.OK()
}

func xidmprecord(c *command.Ctx) {
	producer, iid := c.Argv[2], c.Argv[3]
	a := c.ArgsFrom(4)
	id := strictID(a, 0)
	if len(producer) == 0 {
		a.Fail("ERR producer ID must be non-empty")
	}
	if len(iid) == 0 {
		a.Fail("ERR idempotent ID must be non-empty")
	}
	o := c.Obj(0)
	if !a.Done() || !writeStream(c, 1, o) {
		return
	}
	if !o.Exists() {
		c.Mismatch(command.ErrNoSuchKey)
		return
	}
	s := streamAt(o)
	switch first, known := firstEntry(c, s.Idempotence(), producer, iid); {
	case !hasEntry(s, id):
		c.Mismatch("ERR No such message in stream")
		return
	case !known || first != id && c.Expire == command.ExpireIgnore:
		remember(c, o, producer, iid, id)
		c.ChangedUnwatched(1, "")
	case first != id:
		c.Mismatch("ERR IID already exists for this producer with a different stream ID")
		return
	}
	c.OK()
}

// infoIdempotence replies with the six fields of XINFO STREAM about idempotence.
func infoIdempotence(c *command.Ctx, m ds.Idempotence) {
	info := m.Info()
	producers, ids, before := uint64(0), uint64(0), forgetBefore(c, m)
	for i := range m.Producers() {
		had := ids
		m.Each(i, func(_ []byte, entry ds.StreamID) {
			if entry.Ms >= before {
				ids++
			}
		})
		producers += min(ids-had, 1)
	}
	for _, f := range [...]struct {
		name string
		n    uint64
	}{{"idmp-duration", info.Duration}, {"idmp-maxsize", info.MaxSize}, {"pids-tracked", producers}, {"iids-tracked", ids},
		{"iids-added", info.Added}, {"iids-duplicates", info.Duplicates}} {
		c.BulkString(f.name)
		c.Int(int64(f.n))
	}
}
