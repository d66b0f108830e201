package command

import (
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/data/store"
)

// ProxyRule says how the proxy port treats a command. A subcommand without a rule has that of its container.
type ProxyRule uint8

const (
	// AtOwner runs it at the owner of its keys or, if it has none, at the primary of the node's shard.
	// But the group Connection and the commands with RepliesByPush run AtClient.
	AtOwner ProxyRule = iota

	AtClient // on the node that has the connection
	Anywhere // likewise, but any node can run it as part of a transaction
	LogsIn   // at the client, and may change its user; with NotQueued, it resets the connection
	Monitors

	ClusterOnly  // refused, as by a standalone server
	ChangesRole  // refused
	NeedsSession // needs one session with both the connection's state and all keys
	Replicates   // likewise, and what follows its reply need not be RESP
	Tracks       // turns client-side caching on or off
	MarksCaching // says whether the next reply is cached

	ListsClients // of all nodes, as do the next two
	EndsClients  // closes or unblocks them, and counts them
	PausesClients
	UsesCursor // runs on the node that has its search cursor

	BeginsMulti
	CommitsMulti
	DiscardsMulti
	Watches
	Unwatches

	SplitValues // may be split by slot, and replies with a value for each key
	SplitOK     // likewise, with OK
	SplitSum    // likewise, with a count
	PopsLeft    // takes from the first of its keys that is not empty
	PopsRight
	PopsNamedEnd
	PopsMember
	ScriptByHash

	ListsKeys // of all shards, as do the next three
	ScansKeys
	SumsKeys
	PicksKey
	OnAllShards
	OnAllNodes
	ClearsAllNodes // likewise, so a transaction on one of several shards cannot have it
	OnAnyNode      // succeeds if it does on some node
	FindsScripts
	AtAnyPrimary  // that of the node's shard, unless it is down
	BesideScripts // must not wait behind a script, nor hold up other clients
	WaitsForNodes // likewise, but it changes something, so it is not sent twice
	ChangesFunctions
	ChangesSettings
	SavesFiles // on every node; the container's rule says which node replies
	DescribesServer
	DescribesRole
	AwaitsWrites

	Publishes
	ListsChannels
	CountsSubscribers
	CountsPatterns
)

// Splits reports whether a command may name keys of several shards.
func (r ProxyRule) Splits() bool { return r >= SplitValues && r <= PopsMember }

// FansOut reports whether the node that runs a command may wait for other shards, as in a search.
func (s *Spec) FansOut() bool { return (s.Search != nil || s.Flags&OnDatabase != 0) && !s.NamesKeys() }

// ReachesKeys is for commands that name no keys, and work on all those of a slot or of hashslot.AnySlot. If a script
// has called the command and would miss some of them, it replies with an error and returns false.
func (c *Ctx) ReachesKeys(slot int) bool {
	if !c.Scripted || c.Client == nil {
		return true
	}

	if c.Spec.Flags&AllDBs != 0 {
		slot = hashslot.AnySlot
	} else if pin := c.DB.Pin(); pin != store.NoPin {
		slot = pin
	}
	refusal := c.Client.ShardRefusal(slot)
	if refusal != "" {
		c.Error(refusal)
	}
	return refusal == ""
}

// AfterBlock is Spec.TimeoutArg for a timeout in milliseconds that follows the option BLOCK.
const AfterBlock = -1 << 31

// Proxied sets the rule of a spec that a function has made, and returns the spec.
func (s *Spec) Proxied(rule ProxyRule) *Spec {
	s.Proxy = rule
	return s
}

// MentionsPublish reports whether the text or an argument of a script has the word PUBLISH, in any case.
func MentionsPublish(text []byte) bool {
	const word = "publish"
	for ; len(text) >= len(word); text = text[1:] {
		if text[0]|0x20 == 'p' && Word(text[:len(word)], word) {
			return true
		}
	}
	return false
}
