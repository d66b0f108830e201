package explorer

import (
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/prompt"
)

// commandInfo is what COMMAND INFO says about a command or subcommand.
type commandInfo struct {
	name      string     // "get", "config|set"
	unchecked bool       // COMMAND INFO has failed
	traits    []string   // flags, and ACL categories with their @
	keys      [][]string // the flags of each key specification
}

// The flags of these commands do not tell them from others.
var (
	connectionCommands = []string{"monitor", "sync", "psync", "replconf", "readonly", "readwrite", "asking",
		"client|reply", "client|tracking", "client|caching", "client|setname", "client|setinfo", "client|no-evict", "client|no-touch", "script|debug",
		"client|capa", "client|import-source", "himport|prepare", "himport|discard", "himport|discardall"}
	// nodeCommands are about one member of the cluster, which the proxy hides.
	nodeCommands = []string{"cluster", "clusterscan", "replicaof", "slaveof", "failover", "shutdown", "debug", "info", "role", "migrate",
		"save", "bgsave", "bgrewriteaof", "lastsave", "slowlog", "latency", "memory", "hotkeys", "config|rewrite", "config|resetstat", "acl|save"}
	// databaseCommands have no keys, and are about the selected database.
	databaseCommands = []string{"dbsize", "flushdb", "keys", "scan", "randomkey"}
	// reports are administrative or scripting commands that change nothing.
	reports = []string{"config|get", "client|list", "slowlog|get", "slowlog|len", "acl|list", "acl|users", "acl|getuser", "acl|dryrun",
		"latency|latest", "latency|history", "latency|histogram", "latency|doctor", "latency|graph", "latency|hotkeys", "cluster|events",
		"cluster|replicas", "cluster|getslotmigrations", "module|list", "function|list", "function|stats", "script|exists", "role", "lastsave", "ft._list"}
)

func aboutOneNode(args []string) bool {
	withSubcommand := strings.Join(args[:min(2, len(args))], "|")
	return slices.Contains(nodeCommands, strings.ToLower(args[0])) || slices.Contains(nodeCommands, strings.ToLower(withSubcommand))
}

func (l *link) commandInfo(args []string) commandInfo {
	info := commandInfo{name: strings.ToLower(args[0])}
	v, err := l.askCommand("INFO", args[0])
	entry := elem(v, 0)
	for _, sub := range elem(entry, 9).Elems {
		if _, name, _ := strings.Cut(elem(sub, 0).Text(), "|"); len(args) > 1 && strings.EqualFold(name, args[1]) {
			entry = sub
		}
	}
	if len(entry.Elems) > 0 {
		info.name = strings.ToLower(elem(entry, 0).Text())
	}
	info.unchecked, info.traits = err != nil, append(texts(elem(entry, 2)), texts(elem(entry, 6))...)
	for _, spec := range elem(entry, 8).Elems {
		info.keys = append(info.keys, texts(prompt.Fields(spec)["flags"]))
	}
	return info
}

func texts(v resp.Reply) (list []string) {
	for _, e := range v.Elems {
		list = append(list, e.Text())
	}
	return list
}

func (c commandInfo) has(trait string) bool { return slices.Contains(c.traits, trait) }

func (c commandInfo) title() string {
	return show(strings.ToUpper(strings.ReplaceAll(c.name, "|", " ")))
}

// needsConnection reports whether the command's purpose is to change the state of its connection.
func (c commandInfo) needsConnection() bool {
	return c.has("no_auth") || c.has("@transaction") || c.has("pubsub") && c.has("noscript") || slices.Contains(connectionCommands, c.name)
}

// onlyInserts reports whether the command adds to its keys and leaves what they hold, as LPUSH does.
func (c commandInfo) onlyInserts() bool {
	return len(c.keys) > 0 && !slices.ContainsFunc(c.keys, func(flags []string) bool {
		return !slices.Contains(flags, "RW") || !slices.Contains(flags, "insert") || slices.Contains(flags, "update") || slices.Contains(flags, "delete")
	})
}

// warning returns why a command needs a confirmation, or "".
func (l *link) warning(c commandInfo, keys []string) string {
	switch {
	case c.unchecked:
		return "The server did not say what " + c.title() + " does, so it may be destructive."
	case slices.Contains(reports, c.name):
	case c.has("admin") || c.has("@admin"):
		return c.title() + " is an administrative command, which can change or disrupt the server."
	case c.has("@scripting") && !c.has("readonly"):
		return c.title() + " can change or delete data or scripts."
	case c.has("write") && (c.has("@dangerous") || !c.onlyInserts() && !l.keysAreNew(keys)):
		return c.title() + " is a write command. Anything that it overwrites or deletes is lost."
	}
	return ""
}

// keysOf returns the keys of a command.
func (l *link) keysOf(c commandInfo, args []string) []string {
	if len(c.keys) == 0 {
		return nil
	}
	keys, _ := l.askCommand(append([]string{"GETKEYS"}, args...)...)
	return texts(keys)
}

// keysAreNew reports whether a command has keys, and none of them exists.
func (l *link) keysAreNew(keys []string) bool {
	if len(keys) == 0 {
		return false
	}
	existing, err := l.do(append([]string{"EXISTS"}, keys...)...)
	return err == nil && existing.Int == 0
}
