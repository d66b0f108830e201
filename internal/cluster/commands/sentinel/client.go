package sentinel

import (
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/skeindb/skein/internal/base/glob"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/command/audit"
)

const (
	errWrongPass = "WRONGPASS invalid username-password pair or user is disabled."
	// maxSubscriptions bounds the memory of a connection.
	maxSubscriptions = 64
	maxNameBytes     = 1024
)

// client is a connection to the Sentinel port. Other goroutines use only raw, events, stranger and id.
type client struct {
	*Port
	resp.Writer
	raw      net.Conn // without TLS
	events   chan event
	stranger atomic.Bool // it has yet to log in

	id                 int64
	name               string
	secure             bool
	loggedIn, closing  bool
	gavePassword       bool // loggedIn is also true for a client that connected while the port had no password
	channels, patterns []string
}

// A portCommand is a command of the Sentinel port. Its arity is counted as in COMMAND INFO.
type portCommand struct {
	arity       int
	beforeLogin bool
	subscribed  bool // allowed while a RESP2 client has subscriptions
	run         func(c *client, args []string)
}

var portCommands = map[string]portCommand{
	"auth":         {-2, true, false, (*client).auth},
	"hello":        {-1, true, false, (*client).hello},
	"quit":         {-1, true, true, func(c *client, _ []string) { c.OK(); c.closing = true }},
	"ping":         {-1, false, true, (*client).ping},
	"role":         {1, false, false, (*client).role},
	"info":         {-1, false, false, (*client).info},
	"client":       {-2, false, false, (*client).client},
	"sentinel":     {-2, false, false, (*client).sentinel},
	"subscribe":    {-2, false, true, func(c *client, args []string) { c.subscribe("subscribe", &c.channels, args) }},
	"psubscribe":   {-2, false, true, func(c *client, args []string) { c.subscribe("psubscribe", &c.patterns, args) }},
	"unsubscribe":  {-1, false, true, func(c *client, args []string) { c.unsubscribe("unsubscribe", &c.channels, args) }},
	"punsubscribe": {-1, false, true, func(c *client, args []string) { c.unsubscribe("punsubscribe", &c.patterns, args) }},
}

func (c *client) run(args []string) {
	name := strings.ToLower(args[0])
	switch cmd, known := portCommands[name]; {
	case !known:
		c.Error(fmt.Sprintf("ERR unknown command '%.128s'. This is the Sentinel port; data is served on the client port", args[0]))
	case len(args) < -cmd.arity || cmd.arity > 0 && len(args) != cmd.arity:
		c.wrongArity(name)
	case !c.loggedIn && !cmd.beforeLogin:
		c.Error("NOAUTH Authentication required.")
	case c.inSubscribedMode() && !cmd.subscribed:
		c.Error("ERR Can't execute '" + name + "': only (P)SUBSCRIBE / (P)UNSUBSCRIBE / PING / QUIT are allowed in this context")
	default:
		cmd.run(c, args[1:])
	}
}

func (c *client) wrongArity(name string) {
	c.Error("ERR wrong number of arguments for '" + name + "' command")
}

func (c *client) auth(args []string) {
	switch {
	case len(args) > 2:
		c.Error("ERR syntax error")
	case len(args) == 1 && c.Config.ClusterSentinelPassword.Get() == "":
		c.Error("ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?")
	case len(args) == 1 && c.logIn("default", args[0]), len(args) == 2 && c.logIn(args[0], args[1]):
		c.OK()
	default:
		c.Error(errWrongPass)
	}
}

// logIn checks a password. It compares hashes, so that the time does not reveal the length either.
func (c *client) logIn(user, password string) bool {
	right := c.Config.ClusterSentinelPassword.Get()
	want, got := sha256.Sum256([]byte(right)), sha256.Sum256([]byte(password))
	ok := user == "default" && (right == "" || subtle.ConstantTimeCompare(want[:], got[:]) == 1)
	c.loggedIn, c.gavePassword = c.loggedIn || ok, c.gavePassword || ok && right != ""
	c.stranger.Store(!c.loggedIn)
	return ok
}

func (c *client) hello(args []string) {
	proto, name := max(int(c.Proto), 2), c.name
	if len(args) > 0 {
		if args[0] != "2" && args[0] != "3" {
			c.Error("NOPROTO unsupported protocol version")
			return
		}
		proto, args = int(args[0][0]-'0'), args[1:]
	}
	for len(args) > 0 {
		switch {
		case strings.EqualFold(args[0], "auth") && len(args) >= 3:
			if !c.logIn(args[1], args[2]) {
				c.Error(errWrongPass)
				return
			}
			args = args[3:]
		case strings.EqualFold(args[0], "setname") && len(args) >= 2:
			name, args = args[1], args[2:]
		default:
			c.Error(fmt.Sprintf("ERR Syntax error in HELLO option '%.128s'", args[0]))
			return
		}
	}
	if !c.loggedIn {
		c.Error("NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time")
		return
	}
	c.Proto, c.name = proto, name
	c.Map(6)
	c.bulks("server", "redis", "version", c.Config.RedisVersion.Get(), "proto")
	c.Int(int64(proto))
	c.BulkString("id")
	c.Int(c.id)
	c.bulks("mode", "sentinel", "modules")
	c.Array(0)
}

func (c *client) ping(args []string) {
	switch {
	case len(args) > 1:
		c.wrongArity("ping")
	case c.inSubscribedMode():
		c.Array(2)
		c.bulks("pong", strings.Join(args, ""))
	case len(args) == 1:
		c.BulkString(args[0])
	default:
		c.Simple("PONG")
	}
}

func (c *client) role([]string) {
	c.Array(2)
	c.BulkString("sentinel")
	if c.query().primary == nil {
		c.Array(0)
		return
	}
	c.Array(1)
	c.BulkString(c.Config.ClusterSentinelName.Get())
}

// info replies with the sections Server and Sentinel, or with those that are named.
func (c *client) info(sections []string) {
	wanted := func(name string) bool {
		return len(sections) == 0 || slices.ContainsFunc(sections, func(s string) bool {
			return slices.Contains([]string{name, "all", "default", "everything"}, strings.ToLower(s))
		})
	}
	q := c.query()
	var parts []string
	if wanted("server") {
		parts = append(parts, fmt.Sprintf("# Server\r\nredis_version:%s\r\nredis_mode:sentinel\r\nrun_id:%s\r\ntcp_port:%d\r\n",
			c.Config.RedisVersion.Get(), q.view.Myself().ID, c.Config.ClusterSentinelPort.Get()))
	}
	switch {
	case !wanted("sentinel"):
	case q.primary == nil:
		parts = append(parts, "# Sentinel\r\nsentinel_masters:0\r\n")
	default:
		host, port := q.addr(q.primary)
		parts = append(parts, fmt.Sprintf("# Sentinel\r\nsentinel_masters:1\r\nmaster0:name=%s,status=%s,address=%s:%s,slaves=%d,sentinels=%d\r\n",
			c.Config.ClusterSentinelName.Get(), q.status(), host, port, len(q.nodes(q.isReplica)), len(q.nodes(q.isOtherSentinel))+1))
	}
	c.Verbatim("txt", strings.Join(parts, "\r\n"))
}

// client has the subcommands that libraries send when they connect.
func (c *client) client(args []string) {
	switch sub := strings.ToLower(args[0]); {
	case sub == "setname" && len(args) == 2:
		c.name = args[1]
		c.OK()
	case sub == "setinfo" && len(args) == 3:
		c.OK()
	case sub == "tracking" && len(args) >= 2 && isSwitch(args[1]): // this port has no keys, so no invalidation is ever due
		c.OK()
	case (sub == "no-touch" || sub == "no-evict") && len(args) == 2 && isSwitch(args[1]): // nor does it evict clients
		c.OK()
	case sub == "getname" && len(args) == 1 && c.name == "":
		c.Null()
	case sub == "getname" && len(args) == 1:
		c.BulkString(c.name)
	case sub == "id" && len(args) == 1:
		c.Int(c.id)
	default:
		c.unknownSubcommand(args[0])
	}
}

func isSwitch(word string) bool {
	return strings.EqualFold(word, "on") || strings.EqualFold(word, "off")
}

func (c *client) unknownSubcommand(name string) {
	c.Error(fmt.Sprintf("ERR unknown subcommand or wrong number of arguments for '%.128s'", name))
}

func (c *client) sentinel(args []string) {
	i := slices.IndexFunc(subcommands, func(s subcommand) bool { return strings.EqualFold(s.name, args[0]) && s.arity() == len(args)+1 })
	switch {
	case i < 0:
		c.unknownSubcommand(args[0])
	case subcommands[i].admin && !c.gavePassword && !c.AnyoneMayFailOver():
		c.Error("NOPERM This node does not let anonymous clients start a failover. Set cluster-sentinel-password and log in with it, or send the command to the client port")
	default:
		q, name := c.query(), args[len(args)-1]
		q.admin = func(cmd model.Command) { c.admin(cmd, subcommands[i], name) }
		q.answer(subcommands[i], name)
	}
}

// admin carries out a subcommand that changes the cluster. The only user of this port is "default".
func (c *client) admin(cmd model.Command, sub subcommand, arg string) {
	_, err := c.Cluster.Bus().Admin(cmd)
	if err != nil {
		c.Error(err.Error())
		return
	}
	c.Audit(audit.Call{User: "default", Addr: c.raw.RemoteAddr().String(), Name: "sentinel|" + sub.name, Args: [][]byte{[]byte(arg)}, DB: audit.NoDB})
	c.OK()
}

func (c *client) query() query {
	localIP, _, _ := net.SplitHostPort(c.raw.LocalAddr().String())
	q := newQuery(c, c.Cluster, c.Config, localIP, c.secure)
	q.onPort = true
	return q
}

func (c *client) inSubscribedMode() bool { return !c.RESP3() && c.subscriptions() > 0 }

func (c *client) subscriptions() int64 { return int64(len(c.channels) + len(c.patterns)) }

func (c *client) subscribe(word string, list *[]string, names []string) {
	for _, name := range names {
		if !slices.Contains(*list, name) {
			if c.subscriptions() == maxSubscriptions || len(name) > maxNameBytes {
				c.Error(fmt.Sprintf("ERR The Sentinel port allows %d subscriptions, with names of up to %d bytes", maxSubscriptions, maxNameBytes))
				return
			}
			*list = append(*list, name)
		}
		c.confirm(word, name)
	}
}

func (c *client) unsubscribe(word string, list *[]string, names []string) {
	if len(names) == 0 {
		names = slices.Clone(*list)
	}
	for _, name := range names {
		*list = slices.DeleteFunc(*list, func(s string) bool { return s == name })
		c.confirm(word, name)
	}
	if len(names) == 0 {
		c.Push(3)
		c.BulkString(word)
		c.Null()
		c.Int(c.subscriptions())
	}
}

func (c *client) confirm(word, name string) {
	c.Push(3)
	c.bulks(word, name)
	c.Int(c.subscriptions())
}

// deliver sends an event, if the client has subscribed to it.
func (c *client) deliver(e event) {
	text := e.text(c.query())
	if slices.Contains(c.channels, e.channel) {
		c.Push(3)
		c.bulks("message", e.channel, text)
	}
	for _, pattern := range c.patterns {
		if glob.Match([]byte(pattern), []byte(e.channel), false) {
			c.Push(4)
			c.bulks("pmessage", pattern, e.channel, text)
		}
	}
}

func (c *client) bulks(texts ...string) {
	for _, text := range texts {
		c.BulkString(text)
	}
}
