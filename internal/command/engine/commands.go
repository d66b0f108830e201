package engine

import (
	"slices"

	"github.com/skeindb/skein/internal/command/pubsub"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/txn"
)

// Specs returns the commands that this package runs itself.
func Specs() []*command.Spec {
	const conn = command.Session
	return append([]*command.Spec{
		{Name: "ping", Group: command.Connection, Since: "1.0.0", Arity: -1, Proxy: command.Anywhere, Complexity: "O(1)",
			Summary: "Answers PONG, or the given message.", Syntax: "[message]", Flags: conn | command.Fast | command.AllowSubscribed | command.AllowWaiting | command.HealthCheck,
			Tips: []string{"request_policy:all_shards", "response_policy:all_succeeded"}, Run: pingRun},
		{Name: "echo", Group: command.Connection, Since: "1.0.0", Arity: 2, Proxy: command.Anywhere, Complexity: "O(1)",
			Summary: "Answers the given message.", Syntax: "message", Flags: conn | command.Fast | command.Loading | command.Stale, Run: func(c *command.Ctx) { c.Bulk(c.Arg(1)) }},
		{Name: "select", Group: command.Connection, Since: "1.0.0", Arity: 2, Proxy: command.Anywhere, Complexity: "O(1)",
			Summary: "Chooses the connection's database.", Syntax: "index", Flags: conn | command.Fast | command.Loading | command.Stale | command.SelectsDB, DBArgs: command.ArgsAt(1), Run: selectRun},
		{Name: "quit", Group: command.Connection, Since: "1.0.0", Deprecated: "7.2.0 closing the connection", Arity: -1, Complexity: "O(1)",
			Summary: "Closes the connection.", Flags: conn | command.Fast | command.Loading | command.Stale | command.NoAuth | command.NoScript | command.AllowBusy | command.AllowSubscribed | command.NotQueued, Run: quitRun},
		{Name: "multi", Group: command.Transactions, Since: "1.2.0", Arity: 1, Proxy: command.BeginsMulti, Complexity: "O(1)",
			Summary: "Begins a transaction.", Flags: conn | command.NoScript | command.Loading | command.Stale | command.Fast | command.AllowBusy | command.NotQueued | command.NoMultiInValkey | command.DelimitsMulti, Run: multiCommandRun},
		{Name: "exec", Group: command.Transactions, Since: "1.2.0", Arity: -1, Proxy: command.CommitsMulti, Complexity: "Depends on the commands of the transaction",
			Summary: "Runs the commands of a transaction, if all conditions hold.", FindKeys: txn.ConditionKeys,
			Syntax: "[condition: IFEQ {equal: name/key value} | IFNE {different: name/key value} | NX absent/key | XX present/key]...",
			Flags:  conn | command.NoMandatoryKeys | command.NoScript | command.Loading | command.Stale | command.SkipSlowlog | command.NotQueued | command.DelimitsMulti | command.RunsQueue, Run: execRun},
		{Name: "discard", Group: command.Transactions, Since: "2.0.0", Arity: 1, Proxy: command.DiscardsMulti, Complexity: "O(N) with the commands queued",
			Summary: "Discards a transaction.", Flags: conn | command.NoScript | command.Loading | command.Stale | command.Fast | command.AllowBusy | command.NotQueued | command.DelimitsMulti, Run: discardRun},
		{Name: "watch", Group: command.Transactions, Since: "2.2.0", Arity: -2, Proxy: command.Watches, Complexity: "O(1) for each key",
			Summary: "Watches keys, so that the next transaction fails if one of them changes.", Syntax: "key...",
			Flags: conn | command.NoScript | command.Loading | command.Stale | command.Fast | command.AllowBusy | command.NotQueued | command.NoMultiInValkey | command.IgnoresValues, Keys: command.KeyRange(1, -1, 1, command.RO), Run: watchRun},
		{Name: "unwatch", Group: command.Transactions, Since: "2.2.0", Arity: 1, Proxy: command.Unwatches, Complexity: "O(1)",
			Summary: "Forgets the watched keys.", Flags: conn | command.NoScript | command.Loading | command.Stale | command.Fast | command.AllowBusy, Run: unwatchRun},
		{Name: "monitor", Group: command.Server, Since: "1.0.0", Arity: 1, Proxy: command.Monitors, Complexity: "O(1)",
			Summary: "Shows every command as it arrives.", Flags: conn | command.Admin | command.NoScript | command.Loading | command.Stale, Run: monitorRun},
	}, slices.Concat(helloSpecs(), keyspaceSpecs(), pubsub.Specs(func(c *command.Ctx) *pubsub.Subscriber { return &SessionOf(c).Client.Subscriber }))...)
}

func pingRun(c *command.Ctx) {
	s := SessionOf(c)
	if s.failsForLimit(c) {
		return
	}
	if len(c.Argv) > 2 {
		c.Error(command.WrongArity("ping"))
		return
	}
	if s.Client.Subscriber.Any() && !s.replies.RESP3() {
		c.Array(2)
		c.BulkString("pong")
		if len(c.Argv) == 2 {
			c.Bulk(c.Arg(1))
		} else {
			c.BulkString("")
		}
		return
	}
	if len(c.Argv) == 2 {
		c.Bulk(c.Arg(1))
	} else {
		c.Simple("PONG")
	}
}

// UsableDBs returns how many databases the client may name. A cluster node adds them on demand for its
// primary, which may have more, for the proxy port, and for all clients while it behaves like a standalone server.
func (s *Session) UsableDBs() int {
	st := s.e.Store
	if st.DBs() < st.MaxDBs() && (!s.Client.Rule().Checked || s.Standalone() || s.Dispatcher() != nil || s.View().ReportsStandalone()) {
		return st.MaxDBs()
	}
	return st.DBs()
}

// ReachDB implements command.Client.
func (s *Session) ReachDB(n int64) {
	if n > 0 && n < int64(s.UsableDBs()) {
		s.e.Store.Reach(int(n))
	}
}

func selectRun(c *command.Ctx) {
	s := SessionOf(c)
	n, ok := command.ParseInt(c.Arg(1))
	if ok {
		s.ReachDB(n)
	}
	switch {
	case !ok:
		c.Error(command.ErrNotInteger)
	case s.View().Cluster && s.e.Store.DBs() == 1 && n != 0 && s.Dispatcher() == nil:
		c.Error("ERR SELECT is not allowed in cluster mode")
	case n < 0 || n >= int64(s.e.Store.DBs()):
		c.Error(command.ErrDBIndex)
	default:
		if n != 0 {
			c.CountCrossSlot()
		}
		s.Client.DB = int(n)
		s.Client.PublishState()
		c.OK()
	}
}

func quitRun(c *command.Ctx) {
	SessionOf(c).replies.closeAfterSending()
	c.OK()
}
