package peers

import (
	"strconv"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/acl"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/engine"
)

// Caller describes the client that a request is for. It goes ahead of the request:
//
//	CLUSTER CALLER user standing address name db command [first-argument]
//
// The standing is followed by atProxyPort for a client of that port.
type Caller []string

const atProxyPort = "p"

// AccessPatience is how long a request is tried again while a node does not admit its client. A change of a password
// or a user reaches all nodes within that time, and the client then fares as it would on one server.
const AccessPatience = time.Second

// CallerOf returns the client of a running command.
func CallerOf(c *command.Ctx) Caller {
	s := engine.SessionOf(c)
	addr, name := s.Origin()
	who := Caller{"CLUSTER", "CALLER", s.Client.User(), string(acl.StandingOf(&s.Client)), addr, name, strconv.Itoa(s.DBIndex()), c.Spec.Name}
	if s.Dispatcher() != nil {
		who[3] += atProxyPort
	}
	if len(c.Argv) > 1 {
		who = append(who, string(c.Arg(1)))
	}
	return who
}

// send sends a command for this client, or for none if who is nil.
func (who Caller) send(c *client.Conn, args []string) (resp.Reply, error) {
	if who == nil {
		return c.Send(args...)
	}

	reply, err := c.SendEncoded(resp.AppendCommandStrings(resp.AppendCommandStrings(nil, who...), args...))
	if err == nil {
		err = reply.Err()
	}
	if err != nil {
		return reply, err
	}
	return c.Next()
}

// Spec returns CLUSTER CALLER.
func Spec(users *acl.ACL) *command.Spec {
	return &command.Spec{Name: "caller", Group: command.Cluster, Since: "8.0.0", Arity: -8,
		Flags: command.Session | command.Admin | command.NoScript | command.NoMulti | command.Loading | command.Stale | command.AllowBusy |
			command.SkipSlowlog | command.Peers | command.Internal,
		Complexity: "O(1)", Summary: "Used between nodes to name the client of the next command.",
		Run: func(c *command.Ctx) {
			s := engine.SessionOf(c)
			db, ok := command.ParseInt(c.Arg(6))
			if !s.Client.IsInternal() || !ok || db < 0 || len(c.Arg(3)) == 0 {
				c.Error("ERR CLUSTER CALLER is only allowed for other nodes")
				return
			}
			who := clients.Caller{Addr: string(c.Arg(4)), Name: string(c.Arg(5)), DB: int(db), Argv: c.Argv[7:]}
			user, standing := users.Find(string(c.Arg(2))), acl.Standing(c.Arg(3)[0])
			if acl.Admits(user, standing) && who.DB < s.Engine().Store.DBs() {
				who.Account = user
			}
			// Users of ordinary ports need not exist on all nodes.
			who.Vouched = user == nil && string(c.Arg(3)[1:]) != atProxyPort && (standing != acl.Guest || !users.Required())
			s.Client.SetCaller(who)
			c.OK()
		}}
}
