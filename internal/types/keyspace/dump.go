package keyspace

import (
	"errors"
	"math"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
)

// DUMP and RESTORE carry one value, without its key and expiry, from server to server. The
// payload's format is rdb's (rdb/dump.go). It is written so that every server since Redis
// 7.0 can read it, and read in all versions that rdb knows.

func dumpSpecs() []*command.Spec {
	const syntax = "key ttl:integer serialized-value [REPLACE@3.0.0] [ABSTTL@5.0.0] [IDLETIME seconds@5.0.0] [FREQ frequency@5.0.0]"
	const cost = "O(1) to make the key and O(N) with the size of the value."
	return []*command.Spec{
		{Name: "dump", Group: command.Generic, Since: "2.6.0", Arity: 2, Complexity: "O(1) to find the key and O(N) with the size of its value.",
			Summary: "Returns a key's value in serialized form, for RESTORE.", Syntax: "key",
			Flags: command.ReadOnly, Keys: command.OneKey(command.RO | command.Access), Tips: []string{"nondeterministic_output"}, Run: dump},
		{Name: "restore", Group: command.Generic, Since: "2.6.0", Arity: -4, Complexity: cost,
			Summary: "Creates a key from a value that DUMP returned.", Syntax: syntax, Flags: command.Write | command.DenyOOM,
			Categories: []string{"dangerous"}, Keys: command.OneKey(command.OW | command.Update), LoadsValue: true, Run: restore},
		{Name: "restore-asking", Group: command.Server, Since: "3.0.0", Arity: -4, Complexity: cost,
			Summary: "RESTORE into a slot that is being imported; MIGRATE sends it.", Syntax: syntax,
			Flags: command.Write | command.DenyOOM | command.Asking | command.Internal, Categories: []string{"keyspace", "dangerous"},
			Keys: command.OneKey(command.OW | command.Update), LoadsValue: true, Run: restore},
	}
}

func dump(c *command.Ctx) {
	o := c.Obj(0)
	if !c.Find(1, o) {
		c.Null()
		return
	}
	c.Bulk(rdb.AppendDumpFor(nil, o, store.EncodeOptions{Compress: true, Valkey: c.Env.Valkey, RDB11: c.Env.Valkey, Unlinked: true}))
}

// Errors of RESTORE.
const (
	errOldTicket   = "ERR The MIGRATE that sent this key was abandoned"
	errBusyKey     = "BUSYKEY Target key name already exists."
	errInvalidTTL  = "ERR Invalid TTL value, must be >= 0"
	errInvalidIdle = "ERR Invalid IDLETIME value, must be >= 0"
	errInvalidFreq = "ERR Invalid FREQ value, must be >= 0 and <= 255"
	errDumpFooter  = "ERR DUMP payload version or checksum are wrong"
	errDumpFormat  = "ERR Bad data format"
)

// restoreOptions are what follows the payload.
type restoreOptions struct {
	replace, absolute bool
	idleSec, freq     int64 // -1: not given
	ticket            int64 // 0: none (command.Copies)
}

func readRestoreOptions(a *command.Args, asking bool) (opt restoreOptions) {
	idle, freq := false, false
	opt.idleSec, opt.freq = -1, -1
	for a.More() {
		switch {
		case a.Is("replace"):
			opt.replace = true
		case a.Is("absttl"):
			opt.absolute = true
		case a.Left() > 1 && !freq && a.Is("idletime"):
			if opt.idleSec = a.Int(); opt.idleSec < 0 {
				a.Fail(errInvalidIdle)
			}
			idle = true
		case a.Left() > 1 && !idle && a.Is("freq"):
			if opt.freq = a.Int(); opt.freq < 0 || opt.freq > 255 {
				a.Fail(errInvalidFreq)
			}
			freq = true
		case asking && a.Left() == 2 && a.Is("ticket"):
			opt.ticket = a.Int()
		default:
			a.Syntax()
		}
	}
	return opt
}

// restore runs RESTORE and RESTORE-ASKING. It first builds the value outside of the
// keyspace, so a damaged payload leaves the old key alone.
func restore(c *command.Ctx) {
	a := c.ArgsFrom(4)
	asking := c.Spec.Flags&command.Asking != 0
	opt := readRestoreOptions(a, asking)
	if !a.Done() {
		return
	}
	argv, key, origin := c.Argv, command.KeyIn(c.DB, 1, c.Arg(1)), command.Copied
	if opt.ticket != 0 {
		if !c.Env.Copies.Admit(key.Slot, uint64(opt.ticket)) {
			c.Error(errOldTicket)
			return
		}
		argv, origin = argv[:len(argv)-2], command.Moved
	}
	o := c.Obj(0)
	if c.Peek(1, o) && !opt.replace {
		if opt.ticket != 0 {
			c.Env.Copies.Note(c.DB.Index(), key, command.Refused)
		}
		c.Mismatch(errBusyKey)
		return
	}
	ttl, ok := command.ParseInt(c.Arg(2))
	switch {
	case !ok:
		c.Error(command.ErrNotInteger)
		return
	case ttl < 0:
		c.Error(errInvalidTTL)
		return
	}
	if c.Env.AnyChecksum.Load() {
		c.Argv[3] = rdb.FixChecksum(c.Argv[3])
	}
	if c.Limits().AnyDumpVersion {
		c.Argv[3] = rdb.WithKnownVersion(c.Argv[3])
	}
	build := c.Payloads()
	defer build.Close()
	value, err := build.Open(c.Arg(3), c.DB.Store().Types)
	switch {
	case errors.Is(err, rdb.ErrDumpVersion):
		c.Error(c.Env.Say("ERR "+rdb.UnknownDumpVersion, errDumpFooter))
		return
	case errors.Is(err, rdb.ErrDumpFooter):
		c.Error(errDumpFooter)
		return
	case err != nil:
		badPayload(c, err)
		return
	}
	if c.Expire != command.ExpireIgnore && c.Spec.Name == "restore" { // what a primary has, or a slot brings, is corrected instead
		value.RefuseWrongLength()
	}
	build.Limits = c.Limits().Limits
	build.Priority, build.MaxBytes = c.Priority(), c.MaxExpansion()
	if err := build.Build(value, c.DB.Store(), store.StripeOf(key.Slot)); errors.Is(err, store.ErrFull) {
		c.Error(command.ErrNoRoom)
		return
	} else if errors.Is(err, rdb.ErrTooBig) {
		c.Error(command.ErrOverMaxMemory)
		return
	} else if err != nil {
		badPayload(c, err)
		return
	}

	at := ttl
	if ttl != 0 && !opt.absolute {
		start := c.TTLStart(ttl)
		at = start + min(ttl, math.MaxInt64-start)
	}
	// The lookup above removed the key if it had expired, so if o is on one now, that is
	// really replaced.
	replaced, old := o.Exists(), command.NoType
	noEvict := replaced && o.NoEvict()
	if replaced {
		old = o.Type()
		c.Delete(o)
	}
	if at != 0 && c.AlreadyExpired(at) {
		build.Drop()
		if replaced {
			c.Changed(1, "del")
			c.Propagate(c.DelName(), c.Arg(1))
		}
		c.OK()
		return
	}
	c.Appeared(c.DB, key.Slot, c.Arg(1))
	build.Create(c.DB, key.Slot, key.Hash, c.Arg(1), at, c.Second(), o)
	o.SetAccessFacts(c.Second(), opt.idleSec, int(opt.freq))
	o.SetNoEvict(noEvict)
	c.Changed(1, "restore")
	if asking {
		c.Env.Copies.Note(c.DB.Index(), key, origin)
	}
	if at != 0 || o.FieldsExpire() {
		c.CountTTL(1)
	}
	c.Overwrote(c.DB, c.Arg(1), old, o.Type())
	portable := !c.LogOn || (rdb.Portable(c.Arg(3)) && !value.HadBorderline())
	if p := propagatorOf(c, o, value); p != nil && !portable {
		propagateAsCommands(c, p, at)
		c.PropagateNoEvict(o)
	} else if payload, same := commonPayload(c, o, portable); at != ttl || !same || opt.ticket != 0 {
		argv := append(make([][]byte, 0, len(argv)+1), argv...)
		argv[2], argv[3] = strconv.AppendInt(nil, at, 10), payload
		if !opt.absolute {
			argv = append(argv, []byte("ABSTTL"))
		}
		c.Propagate(argv...)
	}
	c.OK()
}

// badPayload refuses a payload whose value is unsupported or damaged. The details of damage go only to the log.
func badPayload(c *command.Ctx, why error) {
	if missing, ok := errors.AsType[rdb.Unsupported](why); ok {
		c.Error(errDumpFormat + ": " + missing.Error() + " (key '" + command.Clean(c.Arg(1), 128) + "')")
		return
	}

	c.Error(errDumpFormat)
	if c.Env.BadPayload != nil {
		c.Env.BadPayload(payloadName(rdb.Type(c.Arg(3)[0])), why)
	}
}

// payloadName names what is in a payload as Redis does, whose log lines are searched for.
func payloadName(t rdb.Type) string {
	switch {
	case t == rdb.TypeHashZipmap:
		return "Zipmap"
	case t.Kind() == rdb.KindStream:
		return "Stream listpack"
	}
	name := strings.ReplaceAll(t.String(), "-", " ")
	return strings.ToUpper(name[:1]) + name[1:]
}

// commonPayload returns the payload with which a RESTORE that has made the value of o is
// propagated, and whether that is the one it came with. Redis 8 and Valkey 9 give every
// payload a version that the other one and older servers refuse, whatever its content.
func commonPayload(c *command.Ctx, o *store.Obj, portable bool) (payload []byte, same bool) {
	if portable {
		return c.Arg(3), true
	}
	return rdb.AppendDump(nil, o, true), false
}

// propagatorOf returns the type of the value o, which was restored from v, if no payload of it suits all
// replicas. Otherwise it returns nil. Commands are much longer than a stream's payload, and lack the times of its
// consumers, so only a replica that may need them gets them.
func propagatorOf(c *command.Ctx, o *store.Obj, v *rdb.Value) command.RestorePropagator {
	needsCommands := v.Kind() == rdb.KindStream && v.HadBorderline() && c.Env.ShortBacklensReader != nil && c.Env.ShortBacklensReader()
	if !needsCommands && !o.FieldsExpire() {
		return nil
	}
	p, _ := c.DB.Store().Types.Decoding(c.Arg(3)[0]).(command.RestorePropagator)
	return p
}

// propagateAsCommands appends the commands that create the restored value and its expiry to the
// change log.
func propagateAsCommands(c *command.Ctx, p command.RestorePropagator, at int64) {
	value, err := rdb.OpenDump(new(rdb.Reader), c.Arg(3))
	if err != nil {
		return // impossible after the value was built
	}
	key := c.Arg(1)
	c.Propagate(c.DelName(), key)
	p.PropagateRestore(c, key, value)
	if at != 0 {
		c.Propagate([]byte("PEXPIREAT"), key, strconv.AppendInt(nil, at, 10))
	}
}
