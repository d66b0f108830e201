package pubsub

import (
	"maps"
	"slices"

	"github.com/skeindb/skein/internal/base/glob"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
)

// Specs returns the declarations of the pub/sub commands. subscriber finds the Subscriber of the
// connection that runs a command.
func Specs(subscriber func(*command.Ctx) *Subscriber) []*command.Spec {
	on := func(kind Kind, run func(*command.Ctx, *Subscriber, Kind)) func(*command.Ctx) {
		return func(c *command.Ctx) { run(c, subscriber(c), kind) }
	}
	const f = command.Session | command.PubSubFlag | command.NoScript | command.Loading | command.Stale | command.AllowSubscribed | command.RepliesByPush
	channel := command.OneKey(command.NotKey)
	channels := command.KeyRange(1, -1, 1, command.NotKey)
	sub := func(name, since, syntax, complexity, summary string, arity int, run func(*command.Ctx)) *command.Spec {
		return &command.Spec{Name: name, Group: command.PubSub, Since: since, Arity: arity, Complexity: complexity,
			Summary: summary, Syntax: syntax, Flags: command.Session | command.PubSubFlag | command.Loading | command.Stale, Run: run}
	}
	return []*command.Spec{
		{Name: "subscribe", Group: command.PubSub, Since: "2.0.0", Arity: -2, Complexity: "O(N) with the channels", Syntax: "channel...",
			Summary: "Subscribes to channels.", Flags: f | command.Subscribes, Channels: command.AllAreChannels, Run: on(Channel, subscribe)},
		{Name: "psubscribe", Group: command.PubSub, Since: "2.0.0", Arity: -2, Complexity: "O(N) with the patterns", Syntax: "pattern...",
			Summary: "Subscribes to the channels that match patterns.", Flags: f | command.Subscribes, Channels: command.AllArePatterns, Run: on(Pattern, subscribe)},
		{Name: "ssubscribe", Group: command.PubSub, Since: "7.0.0", Arity: -2, Complexity: "O(N) with the channels", Syntax: "shardchannel...",
			Summary: "Subscribes to shard channels.", Flags: f, Channels: command.AllAreChannels, Keys: channels, Run: on(Shard, subscribe)},
		{Name: "unsubscribe", Group: command.PubSub, Since: "2.0.0", Arity: -1, Complexity: "O(N) with the channels", Syntax: "[channel...]",
			Summary: "Unsubscribes from channels.", Flags: f, Run: on(Channel, unsubscribe)},
		{Name: "punsubscribe", Group: command.PubSub, Since: "2.0.0", Arity: -1, Complexity: "O(N) with the patterns", Syntax: "[pattern...]",
			Summary: "Unsubscribes from patterns.", Flags: f, Run: on(Pattern, unsubscribe)},
		{Name: "sunsubscribe", Group: command.PubSub, Since: "7.0.0", Arity: -1, Complexity: "O(N) with the channels", Syntax: "[shardchannel...]",
			Summary: "Unsubscribes from shard channels.", Flags: f, Keys: channels, Run: on(Shard, unsubscribe)},
		{Name: "publish", Group: command.PubSub, Since: "2.0.0", Arity: 3, Proxy: command.Publishes, Complexity: "O(N+M) with the subscribers and the patterns", Syntax: "channel message",
			Summary: "Sends a message to a channel.", Flags: command.Session | command.PubSubFlag | command.Loading | command.Stale | command.Fast | command.MayReplicate, Channels: command.FirstIsChannel, Run: on(Channel, publish)},
		{Name: "spublish", Group: command.PubSub, Since: "7.0.0", Arity: 3, Complexity: "O(N) with the subscribers", Syntax: "shardchannel message",
			Summary: "Sends a message to a shard channel.", Flags: command.Session | command.PubSubFlag | command.Loading | command.Stale | command.Fast | command.MayReplicate, Channels: command.FirstIsChannel,
			Keys: channel, Run: on(Shard, publish)},
		{Name: "pubsub", Group: command.PubSub, Since: "2.8.0", Arity: -2, Complexity: "Depends on the subcommand", Summary: "A container for pub/sub commands.", Categories: []string{"-pubsub"},
			Subs: []*command.Spec{
				sub("channels", "2.8.0", "[pattern]", "O(N) with the channels", "Lists channels with subscribers.", -2, on(Channel, listChannels)).Proxied(command.ListsChannels),
				{Name: "help", Group: command.PubSub, Since: "6.2.0", Arity: 2, Complexity: "O(1)", Summary: "Describes the subcommands.",
					Flags: command.Session | command.Loading | command.Stale, Categories: []string{"-pubsub"}, Run: help},
				sub("numsub", "2.8.0", "[channel...]", "O(N) with the channels asked for", "Counts the subscribers of channels.", -2, on(Channel, countSubscribers)).Proxied(command.CountsSubscribers),
				sub("numpat", "2.8.0", "", "O(1)", "Counts the patterns that have subscribers.", 2, on(Pattern, countNames)).Proxied(command.CountsPatterns),
				sub("shardchannels", "7.0.0", "[pattern]", "O(N) with the channels", "Lists shard channels with subscribers.", -2, on(Shard, listChannels)).Proxied(command.ListsChannels),
				sub("shardnumsub", "7.0.0", "[shardchannel...]", "O(N) with the channels asked for", "Counts the subscribers of shard channels.", -2, on(Shard, countSubscribers)).Proxied(command.CountsSubscribers),
			}},
	}
}

func subscribe(c *command.Ctx, s *Subscriber, kind Kind) {
	s.conn.BeforeChange(true)
	for _, name := range c.Argv[1:] {
		confirm(c.Writer, c.Spec.Name, name, s.join(kind, string(name)))
	}
	s.conn.AfterChange()
}

func unsubscribe(c *command.Ctx, s *Subscriber, kind Kind) {
	s.conn.BeforeChange(false)
	names := c.Argv[1:]
	if len(names) == 0 {
		s.broker.mu.RLock()
		for _, name := range slices.Sorted(maps.Keys(s.names[kind])) {
			names = append(names, []byte(name))
		}
		if len(names) == 0 {
			confirm(c.Writer, c.Spec.Name, nil, s.count(kind))
		}
		s.broker.mu.RUnlock()
	}
	for _, name := range names {
		confirm(c.Writer, c.Spec.Name, name, s.leave(kind, string(name)))
	}
	s.conn.AfterChange()
}

// confirm writes the confirmation of a subscription or of its end.
func confirm(w *resp.Writer, word string, name []byte, count int) {
	w.Push(3)
	w.BulkString(word)
	if name == nil {
		w.Null()
	} else {
		w.Bulk(name)
	}
	w.Int(int64(count))
}

func publish(c *command.Ctx, s *Subscriber, kind Kind) {
	others := s.Elsewhere(Message{Shard: kind == Shard, Channel: c.Arg(1)}) // first, because one may leave once it has the message
	c.Int(int64(others + s.conn.Publish(kind == Shard, c.Arg(1), c.Arg(2))))
}

func listChannels(c *command.Ctx, s *Subscriber, kind Kind) {
	if len(c.Argv) > 3 {
		c.Error(c.BadSubcommand())
		return
	}
	names := s.allNames(kind)
	mark, n := c.Defer(), 0
	for _, name := range names {
		if len(c.Argv) == 2 || glob.Match(c.Arg(2), []byte(name), false) {
			c.BulkString(name)
			n++
		}
	}
	c.EndArray(mark, n)
}

func countSubscribers(c *command.Ctx, s *Subscriber, kind Kind) {
	b := s.broker
	b.mu.RLock()
	defer b.mu.RUnlock()
	c.Array(2 * (len(c.Argv) - 2))
	for _, name := range c.Argv[2:] {
		c.Bulk(name)
		n := hearing(b.listeners[kind][string(name)], 1<<Direct|1<<Proxied)
		if s.seesCluster() {
			n += b.Cluster.Subscribers(kind, name)
		} else if kind == Shard && b.Cluster != nil && !s.conn.AtProxyPort() {
			n += s.Elsewhere(Message{Shard: true, Channel: name})
		}
		c.Int(int64(n))
	}
}

// allNames returns the names that have subscribers, sorted.
func (s *Subscriber) allNames(kind Kind) (names []string) {
	b := s.broker
	if s.seesCluster() {
		names = b.Cluster.Names(kind)
	}
	b.mu.RLock()
	names = slices.AppendSeq(names, maps.Keys(b.listeners[kind]))
	b.mu.RUnlock()
	slices.Sort(names)
	return slices.Compact(names)
}

func countNames(c *command.Ctx, s *Subscriber, kind Kind) {
	if s.seesCluster() {
		c.Int(int64(len(s.allNames(kind))))
		return
	}
	s.broker.mu.RLock()
	defer s.broker.mu.RUnlock()
	c.Int(int64(len(s.broker.listeners[kind])))
}

func help(c *command.Ctx) {
	c.Help(
		"CHANNELS [<pattern>]", "    List the channels with subscribers that match the pattern (default: '*').",
		"NUMPAT", "    Count the patterns that have subscribers.",
		"NUMSUB [<channel> ...]", "    Count the subscribers of channels, without pattern subscribers.",
		"SHARDCHANNELS [<pattern>]", "    List the shard channels with subscribers.",
		"SHARDNUMSUB [<shardchannel> ...]", "    Count the subscribers of shard channels.",
	)
}
