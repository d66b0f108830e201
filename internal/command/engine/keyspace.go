package engine

import (
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/effects"
	"github.com/skeindb/skein/internal/data/store"
)

// keyspaceSpecs returns the commands on whole databases.
func keyspaceSpecs() []*command.Spec {
	const flush = command.Write | command.Global
	return []*command.Spec{
		{Name: "flushall", Group: command.Server, Since: "1.0.0", Arity: -1, Proxy: command.OnAllShards, Complexity: "O(N) with the keys",
			Summary: "Deletes every key of every database.", Syntax: "[flush-type: ASYNC@4.0.0 | SYNC@6.2.0]", Flags: flush | command.AllDBs | command.AllowWaiting, Categories: []string{"keyspace", "dangerous"},
			Tips: []string{"request_policy:all_shards", "response_policy:all_succeeded"}, Run: command.Audited(command.AllArgs, flushRun)},
		{Name: "flushdb", Group: command.Server, Since: "1.0.0", Arity: -1, Proxy: command.OnAllShards, Complexity: "O(N) with the keys",
			Summary: "Deletes every key of the database.", Syntax: "[flush-type: ASYNC@4.0.0 | SYNC@6.2.0]", Flags: command.OnDatabase | flush, Categories: []string{"keyspace", "dangerous"},
			Tips: []string{"request_policy:all_shards", "response_policy:all_succeeded"}, Run: command.Audited(command.AllArgs, flushRun)},
		{Name: "swapdb", Group: command.Server, Since: "4.0.0", Arity: 3, Complexity: "O(N) with the clients that watch or wait for keys",
			Summary: "Exchanges two databases.", Syntax: "index1 index2", Flags: command.Write | command.Global | command.Fast, DBArgs: command.ArgsAt(1, 2),
			Categories: []string{"keyspace", "dangerous"}, Run: command.Audited(command.AllArgs, swapdbRun)},
		pinSpec(),
	}
}

func flushRun(c *command.Ctx) {
	s := SessionOf(c)
	async := c.Limits().LazyFlush
	switch {
	case len(c.Argv) > 2:
		c.Error(command.ErrSyntax)
		return
	case len(c.Argv) == 2 && command.Word(c.Arg(1), "async"):
		async = true
	case len(c.Argv) == 2 && command.Word(c.Arg(1), "sync"):
		async = false
	case len(c.Argv) == 2:
		c.Error(command.ErrSyntax)
		return
	}
	if !c.ReachesKeys(hashslot.AnySlot) {
		return
	}

	db := s.Client.DB
	if c.Spec.Flags&command.AllDBs != 0 {
		db = -1
		s.e.flushAlls.Add(1)
	}
	var n int
	limited := s.e.Store.Heap.Limit() > 0 // other clients would find the memory still in use
	if async || s.effects.InUnit() || !s.Client.Rule().Original || limited || s.e.Store.QuickToFree(db) {
		n = s.e.flush(&s.effects, db, async)
	} else { // only this client waits for it
		s.later = append(s.later, s.e.Store.FreeAside(func() { n = s.e.flush(&s.effects, db, true) }))
	}
	if s.e.Effects.Indexer != nil {
		s.e.Effects.Indexer.Flush(c, db)
	}
	if db < 0 && s.e.Node != nil && s.Client.Rule().Original {
		s.AfterLocks(s.e.Node.Flushed)
	}
	s.e.Waiters.SignalDB(&s.effects.Ready, db, true)
	// Even a flush of nothing is propagated: replicas may hold keys that this node does
	// not.
	c.Dirty += int64(max(n, 1))
	s.e.flushedKeys.Add(int64(n))
	c.OK()
}

// FlushAll does what a client's FLUSHALL does, including what the AOF, the snapshot and the
// replicas need. The caller holds no locks.
func (e *Engine) FlushAll() {
	e.Store.LockGlobal()
	e.flushAlls.Add(1)
	e.AddDirty(int64(max(e.FlushLocked(-1, true), 1)))
	e.Effects.Propagate(0, []byte("*1\r\n$8\r\nFLUSHALL\r\n"))
	e.Store.UnlockGlobal()
	if e.Node != nil {
		e.Node.Flushed()
	}
}

// FlushLocked deletes every key of a database, or of all if db is negative, and returns
// their number. The caller holds the global lock. A running snapshot survives the flush of
// one database, and still contains it. It is aborted when all are flushed: nobody wants it
// any more, and its file must not appear after the empty one.
func (e *Engine) FlushLocked(db int, async bool) int {
	if e.Effects.Indexer != nil {
		e.Effects.Indexer.Flush(nil, db)
	}
	return e.flush(nil, db, async)
}

// flush implements FlushLocked. by belongs to the session whose command asked for it, or nil.
func (e *Engine) flush(by *effects.Recorder, db int, async bool) int {
	e.Watches.TouchDB(db, func(db int, key string) (was, alive, expired bool) {
		was, _ = e.present(db, key, 0)
		return was, false, false
	})
	e.Effects.FlushCaches(by)
	n := 0
	e.flushes.Add(1)
	if db < 0 {
		e.Store.AbortSnapshot("the data set was flushed")
	}
	for i := range e.Store.DBs() {
		if db < 0 || i == db {
			n += e.Store.DB(i).Clear(async)
		}
	}
	return n
}

// present reports whether a key is in memory, and whether it has expired at now. The caller
// holds the global lock.
func (e *Engine) present(db int, key string, now int64) (is, expired bool) {
	var o store.Obj
	k := command.KeyIn(e.Store.DB(db), 0, []byte(key))
	is = e.Store.DB(db).Find(k.Slot, k.Hash, []byte(key), &o)
	return is, is && o.Expired(now)
}

func swapdbRun(c *command.Ctx) {
	s := SessionOf(c)
	if s.View().Cluster && s.Client.Rule().Logs {
		refusal := "ERR SWAPDB is not allowed in cluster mode"
		if d := s.Dispatcher(); d != nil {
			refusal = d.RefuseSwap()
		}
		if refusal != "" {
			c.PassError(refusal)
			return
		}
	}
	i, ok := command.ParseInt(c.Arg(1))
	if !ok {
		c.Error("ERR invalid first DB index")
		return
	}
	j, ok := command.ParseInt(c.Arg(2))
	if !ok {
		c.Error("ERR invalid second DB index")
		return
	}
	s.ReachDB(max(i, j))
	n := int64(s.e.Store.DBs())
	if i < 0 || i >= n || j < 0 || j >= n {
		c.Error(command.ErrDBIndex)
		return
	}
	if s.e.Store.DB(int(i)).Pin() != s.e.Store.DB(int(j)).Pin() {
		c.Error(command.ErrUnsharded)
		return
	}
	c.CountCrossSlot()
	if i != j {
		e := s.e
		swapped := func(db int, key string) (was, alive, expired bool) {
			was, _ = e.present(db, key, c.Now)
			is, expired := e.present(int(i+j)-db, key, c.Now)
			return was, is && !expired, expired
		}
		e.Watches.TouchDB(int(i), swapped)
		e.Watches.TouchDB(int(j), swapped)
		e.Store.SwapDB(int(i), int(j))
		if e.Effects.Indexer != nil {
			e.Effects.Indexer.Swap(int(i), int(j))
		}
		c.DB = e.Store.DB(s.Client.DB)
		e.Waiters.SignalDB(&s.effects.Ready, int(i), false)
		e.Waiters.SignalDB(&s.effects.Ready, int(j), false)
		e.Effects.FlushCaches(&s.effects)
	}
	c.Dirty++
	c.OK()
}
