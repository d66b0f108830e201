package proxy

import "github.com/skeindb/skein/internal/command"

// policy says how the proxy treats a command. By the zero value, it runs at the owner of its keys or, if it
// has none, at the primary of this node's shard.
type policy struct {
	local   bool                                     // it is about the connection, and runs on this node
	refuse  string                                   // the error reply
	run     func(*Client, request) reply             // runs it in another way; a nil reply closes the connection
	split   func(parts []*call, order []place) reply // merges the replies, if it may be split by slot
	pop     *pop
	timeout int    // the position of a blocking command's timeout; negative: from the end
	step    step   // in a transaction
	inline  string // the command that takes the script itself, not its hash
	wide    bool   // it is about all shards, so a transaction cannot have it if there are several
	onDB    bool   // even without keys, it runs where an unsharded database is
	anyNode bool   // replicas answer it too
	listens bool   // it changes subscriptions
	resets  bool
	logsIn  bool // it may change the user
	// stateless is set for a local command that any node can run as part of a transaction.
	stateless bool
	selects   bool
	// session lifts the refusal while the cluster has one shard: see relay.go.
	session      bool
	streams      bool   // what follows its reply need not be RESP
	clientOption string // the option that takes a client ID
	standalone   bool   // run makes the reply that of a standalone server
}

const (
	errCrossSlot = "CROSSSLOT Keys in request don't hash to the same slot. To use them together, give them one hash tag, or use an unsharded database (skein cluster unshard)"
	errExecAbort = "EXECABORT Transaction discarded because of previous errors."
	errNotHere   = "ERR The proxy port does not support "
)

// newPolicies returns the policy of each command, by its ID.
func newPolicies(t *command.Table) []policy {
	named := map[string]policy{}
	set := func(p policy, names ...string) {
		for _, name := range names {
			named[name] = p
		}
	}
	set(policy{local: true}, "acl", "sentinel", "shutdown", "debug", "client")
	set(policy{local: true, stateless: true}, "ping", "echo", "time", "command", "lolwut")
	set(policy{local: true, stateless: true, selects: true}, "select")
	set(policy{local: true, step: bypasses}, "quit")
	set(policy{local: true, step: bypasses, resets: true, listens: true, logsIn: true}, "reset")
	set(policy{local: true, logsIn: true}, "auth", "hello")
	set(policy{local: true, listens: true}, "subscribe", "psubscribe", "ssubscribe", "unsubscribe", "punsubscribe", "sunsubscribe")
	set(policy{local: true, run: (*Client).monitor}, "monitor")

	set(policy{refuse: command.ErrNoCluster}, "cluster", "clusterscan", "asking", "readonly", "readwrite", "trimslots")
	set(policy{refuse: errNotHere + "this command, because the cluster chooses its primaries. Use skein cluster failover or skein import"}, "replicaof", "slaveof", "failover")
	set(policy{refuse: errNotHere + "replication with several shards, or after SUBSCRIBE or WATCH. Use the node's ordinary port", session: true, streams: true}, "sync", "psync", "replconf")
	set(policy{refuse: errNotHere + "client-side caching with several shards, with REDIRECT, or after SUBSCRIBE or WATCH. Turn it off in the client, or use a cluster client",
		session: true, clientOption: "redirect"}, "client|tracking")
	set(policy{refuse: errNotHere + "this command with several shards, or after SUBSCRIBE or WATCH. Use the node's ordinary port", session: true}, "script|debug", "himport", "client|import-source")

	set(policy{step: begins, run: (*Client).multi}, "multi")
	set(policy{step: commits, run: (*Client).exec}, "exec")
	set(policy{step: bypasses, run: (*Client).discard}, "discard")
	set(policy{step: watches, run: (*Client).watch}, "watch")
	set(policy{run: (*Client).unwatch}, "unwatch")

	set(policy{split: mergeValues}, "mget")
	set(policy{split: mergeOK}, "mset")
	set(policy{split: mergeSum}, "del", "unlink", "exists", "touch")
	set(policy{timeout: -1, pop: &pop{push: "lpush"}}, "blpop")
	set(policy{timeout: -1, pop: &pop{push: "rpush"}}, "brpop")
	set(policy{timeout: -1, pop: &pop{push: "zadd"}}, "bzpopmin", "bzpopmax")
	set(policy{timeout: 1, pop: &pop{counted: true}}, "blmpop")
	set(policy{timeout: 1, pop: &pop{counted: true, push: "zadd"}}, "bzmpop")
	set(policy{timeout: -1}, "brpoplpush")
	set(policy{timeout: 5}, "blmove", "blmovem")
	set(policy{timeout: afterBlock}, "xread", "xreadgroup")
	set(policy{inline: "eval"}, "evalsha")
	set(policy{inline: "eval_ro"}, "evalsha_ro")

	set(policy{wide: true, onDB: true, run: (*Client).keys}, "keys")
	set(policy{wide: true, onDB: true, run: (*Client).scan}, "scan")
	set(policy{wide: true, onDB: true, run: (*Client).dbSize}, "dbsize")
	set(policy{wide: true, onDB: true, run: (*Client).randomKey}, "randomkey")
	set(policy{wide: true, onDB: true, run: (*Client).onAllShards}, "flushdb")
	set(policy{wide: true, run: (*Client).onAllShards}, "flushall", "function|flush")
	set(policy{wide: true, run: (*Client).changeFunctions}, "function|load", "function|delete", "function|restore")
	set(policy{wide: true, anyNode: true, run: (*Client).onAllNodes}, "script|flush")
	set(policy{anyNode: true, run: (*Client).onAllNodes}, "script|load")
	set(policy{anyNode: true, run: (*Client).scriptExists}, "script|exists")
	set(policy{anyNode: true, run: (*Client).onAnyNode}, "script|show", "script|kill", "function|kill")
	set(policy{anyNode: true, run: (*Client).configSet}, "config|set")
	set(policy{run: (*Client).besideScripts}, "function|stats")
	set(policy{standalone: true, run: (*Client).info}, "info")
	set(policy{run: (*Client).wait}, "wait", "waitaof")

	set(policy{anyNode: true, run: (*Client).publish}, "publish")
	set(policy{anyNode: true, run: (*Client).channels}, "pubsub|channels", "pubsub|shardchannels")
	set(policy{anyNode: true, run: (*Client).numSub}, "pubsub|numsub", "pubsub|shardnumsub")
	set(policy{standalone: true, run: (*Client).numPat}, "pubsub|numpat")

	policies := make([]policy, len(t.All()))
	for _, spec := range t.All() {
		p, ok := named[spec.Full]
		if !ok && spec.Parent != nil {
			p, ok = named[spec.Parent.Full]
		}
		p.local = p.local || !ok && spec.Group == command.Connection
		p.onDB = p.onDB || spec.Program != nil || spec.Search != nil || spec.Flags&command.OnDatabase != 0
		policies[spec.ID] = p
	}
	return policies
}
