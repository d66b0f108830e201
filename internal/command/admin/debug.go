package admin

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/glob"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
)

const errDebug = "ERR DEBUG command not allowed. If the enable-debug-command option is set to \"local\", you can run it from a local connection, " +
	"otherwise you need to set this option in the configuration file, and then restart the server."

// allowed reports whether enable-debug-command, or a similar setting, permits the command.
func (a *admin) allowed(c *command.Ctx, setting int) bool {
	switch config.Protection(setting) {
	case config.ProtectYes:
		return true
	case config.ProtectLocal:
		return engine.SessionOf(c).Local()
	}
	return false
}

// debug runs DEBUG. It is a single command that reads its subcommands itself, because
// COMMAND INFO knows only DEBUG, and errors have DEBUG's own texts.
func (a *admin) debug(c *command.Ctx) {
	if !a.allowed(c, int(a.Config.EnableDebugCommand.Get())) {
		c.Error(errDebug)
		return
	}
	n := len(c.Argv)
	is := func(word string, atLeast, atMost int) bool {
		return command.Word(c.Arg(1), word) && n >= atLeast && n <= atMost
	}
	const many = 1 << 30
	switch {
	case is("help", 2, 2):
		debugHelp(c)
	case is("sleep", 3, 3):
		// As with strtod, text that is not a number counts as 0.
		seconds, _ := command.ParseFloat(c.Arg(2))
		a.Engine.Stall(func() { time.Sleep(time.Duration(max(seconds, 0) * float64(time.Second))) }, c.Global, a.Freeze, a.Thaw)
		c.OK()
	case is("digest", 2, 2):
		a.digest(c)
	case is("digest-value", 2, many):
		a.digestValue(c)
	case is("populate", 3, 5):
		a.populate(c)
	case is("protocol", 3, 3):
		protocol(c)
	case is("set-active-expire", 3, 3):
		l := *c.Env.Limits()
		l.ActiveExpire = atoi(c.Arg(2)) != 0
		c.Env.SetLimits(&l)
		c.OK()
	case is("error", 3, 3):
		c.Writer.Error(string(c.Arg(2))) // as the command has not failed, this is not counted
	case is("log", 3, 3):
		a.Log.Warn("DEBUG LOG: " + string(c.Arg(2)))
		c.OK()
	case is("object", 3, 4):
		a.object(c)
	case is("sdslen", 3, 3):
		a.sdslen(c)
	case is("listpack", 3, 3), is("ziplist", 3, 3):
		a.listpack(c)
	case is("quicklist", 3, 4):
		a.quicklist(c)
	case is("htstats-key", 3, 4):
		a.htstatsKey(c)
	case is("htstats", 3, 4):
		a.htstats(c)
	case is("reload", 2, many):
		a.reload(c)
	case is("loadaof", 2, 2):
		if c.Global {
			c.Error("ERR DEBUG LOADAOF is not allowed in a transaction")
			return
		}
		if err := a.LoadAOF(); err != nil {
			a.Log.Warn("DEBUG LOADAOF failed", "err", err)
			c.Error("ERR Error trying to load the AOF files, check server logs.")
			return
		}
		a.Log.Warn("Append Only File loaded by DEBUG LOADAOF")
		c.OK()
	case is("change-repl-id", 2, 2):
		a.ChangeReplID()
		a.Log.Info("Changing replication IDs after receiving change-repl-id")
		c.OK()
	case is("repl-pause", 3, 3) && a.SyncStop(strings.ToLower(string(c.Arg(2))), true),
		is("pause-after-fork", 3, 3) && a.SyncStop("after-fork", atoi(c.Arg(2)) != 0):
		c.OK()
	case is("pause-cron", 3, 3):
		a.PauseCron(atoi(c.Arg(2)) != 0)
		c.OK()
	case is("delay-rdb-client-free-seconds", 3, 3):
		a.SyncGrace(time.Duration(atoi(c.Arg(2))) * time.Second)
		c.OK()
	case is("clusterlink", 5, 5) && command.Word(c.Arg(2), "kill"):
		a.killLink(c)
	case is("drop-cluster-packet-filter", 3, 3) && a.PacketFilter != nil:
		n, ok := command.ParseInt(c.Arg(2))
		if !ok {
			c.Error(command.ErrNotInteger)
			return
		}
		a.PacketFilter(int(n))
		c.OK()
	case is("close-cluster-link-on-packet-drop", 3, 3) && a.CloseOnDrop != nil:
		a.CloseOnDrop(atoi(c.Arg(2)) != 0)
		c.OK()
	case is("disable-cluster-random-ping", 3, 3) && a.RandomPing != nil:
		a.RandomPing(atoi(c.Arg(2)) == 0)
		c.OK()
	case is("disable-cluster-reconnection", 3, 3) && a.Dialing != nil:
		a.Dialing(atoi(c.Arg(2)) == 0)
		c.OK()
	case (is("restart", 2, 3) || is("crash-and-recover", 2, 3)) && a.Restart != nil:
		a.restart(c)
	case is("slotmigration", 4, 4) && command.Word(c.Arg(2), "prevent-pause") && a.NoPause != nil:
		a.NoPause(atoi(c.Arg(3)) != 0)
		c.OK()
	case is("slotmigration", 4, 4) && command.Word(c.Arg(2), "prevent-failover") && a.NoTake != nil:
		a.NoTake(atoi(c.Arg(3)) != 0)
		c.OK()
	case is("internal_secret", 2, 2):
		if !c.Env.Limits().ClusterMode {
			c.Error("ERR Internal secret is missing")
			return
		}
		c.Int(0) // modules would use it
	case is("set-disable-deny-scripts", 3, 3):
		a.Engine.AnyInScripts.Store(atoi(c.Arg(2)) != 0)
		c.OK()
	case is("replicate", 3, many):
		c.Propagate(c.Argv[2:]...)
		c.OK()
	case is("set-skip-checksum-validation", 3, 3):
		c.Env.AnyChecksum.Store(atoi(c.Arg(2)) != 0)
		c.OK()
	case is("config-rewrite-force-all", 2, 2):
		a.configRewrite(c)
	case is("panic", 2, 2):
		a.crash("DEBUG PANIC called at Unix time " + fmt.Sprint(a.Now().Unix()))
	case is("segfault", 2, 2) && a.Fault != nil:
		a.Log.Warn("DEBUG SEGFAULT called")
		a.Fault()
	case is("segfault", 2, 2), is("assert", 2, 2), is("oom", 2, 2):
		a.crash("DEBUG " + strings.ToUpper(string(c.Arg(1))) + " called")
	case is("stringmatch-len", 4, 4):
		a.stringMatch(c)
	case is("quicklist-packed-threshold", 3, 3):
		// Here large list elements get nodes of their own at a fixed size. The threshold is
		// checked but has no effect.
		if n, ok := config.ParseMemory(string(c.Arg(2))); !ok || n < 0 || n > 1<<32 {
			c.Error("ERR argument must be a memory value bigger than 1 and smaller than 4gb")
			return
		}
		c.OK()
	case is("replybuffer", 4, 4) && (command.Word(c.Arg(2), "peak-reset-time") || command.Word(c.Arg(2), "resizing")),
		is("client-enforce-reply-list", 3, 3),
		is("dict-resizing", 3, 3), is("hashtable-resizing", 3, 3), is("hashtable-can-abort-shrink", 3, 3),
		is("aof-flush-sleep", 3, 3), is("drop-cluster-packet-filter", 3, 3), is("close-cluster-link-on-packet-drop", 3, 3), is("disable-cluster-random-ping", 3, 3), is("jmap", 2, many), is("leak", 3, 3):
		c.OK() // these concern things that Skein does not have
	default:
		c.Error("ERR unknown subcommand or wrong number of arguments for '" + clip(c.Arg(1)) + "'. Try DEBUG HELP.")
	}
}

// clip shortens an argument so that it can be quoted in an error.
func clip(b []byte) string { return string(b[:min(len(b), 128)]) }

// atoi reads the number at the start of b as C does; it is 0 if there is none.
func atoi(b []byte) int64 {
	n, _ := command.ParseInt(b)
	return n
}

// restart runs DEBUG RESTART and DEBUG CRASH-AND-RECOVER, which reply only if they fail.
func (a *admin) restart(c *command.Ctx) {
	ms, ok := int64(0), true
	if len(c.Argv) == 3 {
		ms, ok = command.ParseInt(c.Arg(2))
	}
	switch s := engine.SessionOf(c); {
	case !ok || ms >= 1<<31:
		c.Error(command.ErrNotInteger)
	case !c.MayBlock:
		c.Error("ERR a restart is not allowed in a transaction")
	default:
		s.ParkUntil(0, func(bool) { c.Error("ERR failed to restart the server. Check server logs.") })
		a.Restart(command.Word(c.Arg(1), "restart"), time.Duration(max(ms, 0))*time.Millisecond, s.Wake)
	}
}

func (a *admin) crash(why string) {
	a.Log.Warn(why)
	if a.Crash != nil {
		a.Crash(why)
	}
	panic("admin: " + why)
}

// withKey locks the slot of the key in argument i and calls f with the key, or replies that
// there is none. This does not count as an access to the key. An expired key still exists
// until it is deleted.
func (a *admin) withKey(c *command.Ctx, i int, f func(o *store.Obj)) {
	k := command.MakeKey(i, c.Arg(i))
	if !c.Global {
		c.DB.Store().Lock(k.Slot)
		defer c.DB.Store().Unlock(k.Slot)
	}
	o := c.Obj(0)
	if !c.DB.Find(k.Slot, k.Hash, c.Arg(i), o) {
		c.Error(command.ErrNoSuchKey)
		return
	}
	f(o)
}

func (a *admin) object(c *command.Ctx) {
	a.withKey(c, 2, func(o *store.Obj) {
		body := rdb.AppendBody(nil, o, store.EncodeOptions{Compress: a.Config.RDBCompression.Get()})
		c.Simple(fmt.Sprintf("Value at:%p refcount:1 encoding:%s serializedlength:%d lru:%d lru_seconds_idle:%d%s",
			o.Bytes(), o.Encoding(), len(body), o.Access(), o.IdleSeconds(c.Second()), layoutText(c, o, "object")))
	})
}

// layoutText returns what the layout of o says to a subcommand, or "".
func layoutText(c *command.Ctx, o *store.Obj, subcommand string) string {
	if l, ok := o.Impl().(store.DebugLayout); ok {
		return l.Debug(subcommand, o, &c.Env.Limits().Limits)
	}
	return ""
}

// askLayout runs a subcommand that applies only to some layouts. refusal is the error for others.
func (a *admin) askLayout(c *command.Ctx, subcommand, refusal string, reply func(text string)) {
	a.withKey(c, 2, func(o *store.Obj) {
		if text := layoutText(c, o, subcommand); text != "" {
			reply(text)
		} else {
			c.Error(refusal)
		}
	})
}

func (a *admin) sdslen(c *command.Ctx) {
	a.askLayout(c, "sdslen", "ERR Not an sds encoded string.", c.Simple)
}

func (a *admin) listpack(c *command.Ctx) {
	a.askLayout(c, "listpack", "ERR Not a listpack encoded object.", func(text string) {
		a.Log.Info(text)
		c.Simple("Listpack structure printed on stdout")
	})
}

func (a *admin) quicklist(c *command.Ctx) {
	a.askLayout(c, "quicklist", "ERR Not a quicklist encoded object.", func(text string) {
		a.Log.Info(text)
		c.Simple("Quicklist structure printed on stdout")
	})
}

func (a *admin) htstatsKey(c *command.Ctx) {
	a.askLayout(c, "htstats-key", "ERR The value stored at the specified key is not represented using an hash table",
		func(text string) { c.Verbatim("txt", text) })
}

func (a *admin) htstats(c *command.Ctx) {
	i, ok := command.ParseInt(c.Arg(2))
	if !ok {
		c.Error(command.ErrNotInteger)
		return
	}
	if i < 0 || i >= int64(a.Engine.Store.DBs()) {
		c.Error("ERR Out of range database")
		return
	}
	keys, volatile := a.Engine.Store.DB(int(i)).Len(c.Global)
	c.Verbatim("txt", fmt.Sprintf("[Dictionary HT]\nHash table 0 stats (main hash table):\n number of elements: %d\n[Expires HT]\n number of elements: %d\n", keys, volatile))
}

func (a *admin) reload(c *command.Ctx) {
	var o Reload
	for args := c.ArgsFrom(2); args.More(); {
		switch {
		case args.Is("nosave"):
			o.NoSave = true
		case args.Is("noflush"):
			o.NoFlush = true
		case args.Is("merge"):
			o.Merge = true
		default:
			c.Error("ERR DEBUG RELOAD only supports the MERGE, NOFLUSH and NOSAVE options.")
			return
		}
	}
	if a.Reload == nil {
		c.Error("ERR this node has no persistence")
		return
	}
	if c.Global {
		c.Error("ERR DEBUG RELOAD is not allowed in a transaction")
		return
	}
	if err := a.Reload(o); errors.Is(err, engine.ErrLoadRunning) {
		c.Error(engine.ErrLoading)
		return
	} else if err != nil {
		a.Log.Warn("DEBUG RELOAD failed", "err", err)
		c.Error("ERR Error trying to load the RDB dump, check server logs.")
		return
	}
	a.Log.Warn("DB reloaded by DEBUG RELOAD")
	c.OK()
}

func (a *admin) killLink(c *command.Ctx) {
	if a.KillLink == nil {
		c.Error("ERR Debug option only available for cluster mode enabled setup!")
		return
	}
	dir := c.Arg(3)
	all := command.Word(dir, "all")
	to, from := all || command.Word(dir, "to"), all || command.Word(dir, "from")
	if !to && !from {
		c.Error("ERR Unknown direction " + clip(dir))
		return
	}
	if err := a.KillLink(to, from, string(c.Arg(4))); err != nil {
		c.Error("ERR " + err.Error())
		return
	}
	c.OK()
}

func debugHelp(c *command.Ctx) {
	c.Help("CHANGE-REPL-ID",
		"    Take a new replication id: replicas then need a full synchronisation.",
		"CLUSTERLINK KILL <to|from|all> <node-id>",
		"    Close the bus links to or from a node.",
		"CRASH-AND-RECOVER [<milliseconds>]",
		"    Start the process anew without saving anything. RESTART does so after a shutdown.",
		"DELAY-RDB-CLIENT-FREE-SECONDS <seconds>",
		"    How long the stream is kept for a replica that has its snapshot by a second connection.",
		"DIGEST",
		"    A signature of the whole data set, in hexadecimal.",
		"DIGEST-VALUE <key> [<key> ...]",
		"    A signature of the value of each key.",
		"ERROR <string>",
		"    Reply with an error of this text.",
		"HTSTATS <dbid>",
		"    Sizes of the tables of a database.",
		"HTSTATS-KEY <key>",
		"    Size of the table of a key's value.",
		"INTERNAL_SECRET",
		"    A number that all nodes of a cluster share: 0.",
		"LISTPACK <key>",
		"    Write to the log how a listpack is made.",
		"LOADAOF",
		"    Flush the append only file and load it again.",
		"LOG <message>",
		"    Write a line to the log.",
		"OBJECT <key>",
		"    How the value of <key> is held.",
		"PANIC",
		"    Crash.",
		"PAUSE-CRON <0|1>",
		"    With 1 the expiry cycle stops.",
		"POPULATE <count> [<prefix>] [<size>]",
		"    Create <count> strings named <prefix>:<number> (prefix: key), of <size> bytes",
		"    if given. They are not replicated, and may belong to slots of other nodes.",
		"PROTOCOL <type>",
		"    Reply with a value of a type: string, integer, double, bignum, null, array,",
		"    set, map, attrib, push, verbatim, true, false.",
		"QUICKLIST <key>",
		"    Write to the log how a quicklist is made.",
		"QUICKLIST-PACKED-THRESHOLD <size>",
		"    Accepted, without effect.",
		"RELOAD [NOSAVE] [NOFLUSH] [MERGE]",
		"    Save the data set and load it again. NOSAVE: load the file that exists;",
		"    NOFLUSH: keep the present keys; MERGE: those of the file win.",
		"REPL-PAUSE <AFTER-FORK|BEFORE-RDB-CHANNEL|ON-STREAMING-REPL-BUF|CLEAR>",
		"    Stop the process until SIGCONT at this point of a full sync over two connections.",
		"    PAUSE-AFTER-FORK <0|1> sets the first of them too.",
		"REPLICATE <command> [<arg> ...]",
		"    Send a command to the replicas and the append-only file without running it.",
		"SDSLEN <key>",
		"    Lengths of a key and its string.",
		"SEGFAULT",
		"    Crash.",
		"SET-ACTIVE-EXPIRE <0|1>",
		"    With 0 keys, and fields of hashes, expire only when someone asks for them.",
		"SET-SKIP-CHECKSUM-VALIDATION <0|1>",
		"    With 1 RESTORE takes payloads with a wrong checksum.",
		"SLEEP <seconds>",
		"    Stall the whole node; decimals are allowed.",
		"SLOTMIGRATION <PREVENT-PAUSE|PREVENT-FAILOVER> <0|1>",
		"    With 1 whole slots on their way stay so: this node, as their source, does not",
		"    stop writes, or, as their target, does not take them.",
		"STRINGMATCH-LEN <length> <pattern>",
		"    Match a text of <length> letters 'A' against a pattern.")
}

// stringMatch matches a text of that many letters 'A' against a pattern, to show how long
// bad patterns take.
func (a *admin) stringMatch(c *command.Ctx) {
	n, ok := command.ParseInt(c.Arg(2))
	if !ok || n < 0 || n > 1<<20 {
		c.Error(command.ErrMustPositive)
		return
	}
	matched := int64(0)
	if glob.Match(c.Arg(3), bytes.Repeat([]byte{'A'}, int(n)), false) {
		matched = 1
	}
	c.Int(matched)
}
