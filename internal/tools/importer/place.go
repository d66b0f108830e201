package importer

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/cmdline"
)

// place is a server, and how to log in there.
type place struct {
	addr, user, password string
	secure               bool // by TLS
	dial                 client.DialFunc
	flags                string // for client.Suggest

	// With oneDB, only the database db is used, and the rest of this package calls it 0.
	db      int
	oneDB   bool
	dbNamed bool // by the URL
}

// parsePlace reads HOST:PORT, or a URL as clients take it: redis[s]://[user:password@]HOST:PORT[/DB].
// secure says whether the former speaks TLS.
func parsePlace(text, user, password string, secure bool) (place, error) {
	a, err := cmdline.Address{User: user, Password: password, TLS: secure}.Parse(text)
	return place{addr: a.Addr, user: a.User, password: a.Password, secure: a.TLS, db: a.DB, dbNamed: a.HasDB}, err
}

// pairDatabases restricts the import to one database if either URL names one. The origin's
// defaults to 0, and the target's to the origin's.
func pairDatabases(from, to *place) {
	from.oneDB = from.dbNamed || to.dbNamed
	if to.oneDB = from.oneDB; !to.dbNamed {
		to.db = from.db
	}
}

// replyTime is how long one reply may take, and maxReply how long it may be.
const (
	replyTime = time.Minute
	maxReply  = 8 << 30
)

// link is a connection on which many commands are sent in one piece. One goroutine uses it.
type link struct {
	*client.Conn
	login client.Login // that the server has accepted
	db    int          // selected, by the server's number
	first int          // the server's number for database 0
	oneDB bool         // the other databases are ignored

	seesRedirects bool // KeepClusterErrors has been called
}

// open connects to a server that belongs to this place. The connection ends with ctx.
func (p place) open(ctx context.Context, addr string) (*link, error) {
	login := client.Login{User: p.user, Password: p.password, Dial: p.dial, Flags: p.flags}
	c, err := login.Open(ctx, addr)
	if client.Is(err, client.NoPassword) { // a sentinel often has no password where its servers have one
		login.User, login.Password = "", ""
		c, err = login.Open(ctx, addr)
	}
	if err != nil {
		return nil, err
	}
	c.MaxBytes = maxReply
	return &link{Conn: c, login: login, first: p.db, oneDB: p.oneDB}, nil
}

// resolve replaces a proxy port by the ordinary port of its node.
func (p *place) resolve(ctx context.Context) error {
	l, err := p.open(ctx, p.addr)
	if err == nil {
		l.Close()
		p.addr, err = l.login.Resolve(ctx, p.addr)
	}
	return err
}

// info returns the fields of INFO from a server that belongs to this place.
func (p place) info(ctx context.Context, addr string, sections ...string) (map[string]string, error) {
	ctx, cancel := context.WithCancel(ctx) // closes the connection
	defer cancel()
	l, err := p.open(ctx, addr)
	if err != nil {
		return nil, err
	}
	v, err := l.one(append([]string{"INFO"}, sections...)...)
	return client.Fields(v.Text()), err
}

// run sends commands in one piece and passes on the reply to each, errors too.
func (l *link) run(db int, cmds [][]string, each func(i int, v resp.Reply)) error {
	if len(cmds) == 0 {
		return nil
	}
	if !l.seesRedirects {
		if err := l.KeepClusterErrors(replyTime); err != nil {
			return err
		}
		l.seesRedirects = true
	}

	if db += l.first; db != l.db { // not pipelined: if SELECT fails, the commands must not run
		if _, err := l.Ask(replyTime, "SELECT", strconv.Itoa(db)); err != nil {
			return fmt.Errorf("%s: database %d: %w", l.RemoteAddr(), db, err)
		}
		l.db = db
	}
	var b []byte
	for _, args := range cmds {
		b = resp.AppendCommandStrings(b, args...)
	}
	if err := l.SetLimit(replyTime); err != nil {
		return err
	}
	if _, err := l.Write(b); err != nil {
		return err
	}
	for i := range cmds {
		v, err := l.Next()
		if err != nil {
			return err
		}
		each(i, v)
	}
	return nil
}

// one runs a single command that needs no particular database. An error reply is an error.
func (l *link) one(args ...string) (v resp.Reply, err error) {
	v, err = l.Ask(replyTime, args...)
	if err != nil {
		err = fmt.Errorf("%s: %s: %w", l.RemoteAddr(), strings.Join(args[:min(len(args), 2)], " "), err)
	}
	return v, err
}
