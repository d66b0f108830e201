package cmdline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/base/client"
)

// Address is a server as the command line names it.
type Address struct {
	Addr           string // host:port
	User, Password string
	TLS            bool
	DB             int
	HasDB          bool
}

// Parse returns a with what text says: HOST, HOST:PORT, :PORT or redis[s]://[user:password@]HOST:PORT[/DB].
// Its errors show no password.
func (a Address) Parse(text string) (Address, error) {
	shown := text // in messages
	if at := strings.LastIndex(text, "@"); at >= 0 {
		shown = "..." + text[at:]
	}
	if !strings.Contains(text, "://") && shown != text {
		return a, fmt.Errorf("%s: an address with a password must begin with redis:// or rediss://", shown)
	}
	if strings.Contains(text, "://") {
		u, err := url.Parse(text)
		if err != nil || strings.Contains(u.Path+u.RawQuery+u.Fragment, "@") {
			return a, fmt.Errorf("%s is not a valid URL; characters such as / # ? and %% in a password must be percent-encoded", shown)
		}
		switch u.Scheme {
		case "redis", "valkey":
			a.TLS = false
		case "rediss", "valkeys":
			a.TLS = true
		default:
			return a, fmt.Errorf("%s: want HOST:PORT, redis:// or rediss://", shown)
		}
		if db := cmp.Or(strings.Trim(u.Path, "/"), u.Query().Get("db")); db != "" {
			if a.DB, err = strconv.Atoi(db); err != nil || a.DB < 0 {
				return a, fmt.Errorf("%s: %q is not a database number", shown, db)
			}
			a.HasDB = true
		}
		text = u.Host
		if pw, set := u.User.Password(); set {
			a.User, a.Password = u.User.Username(), pw
		}
	}
	a.Addr = client.Addr(text)
	return a, nil
}

// TakeURLs replaces each URL among args by its HOST:PORT, and moves its login and TLS to the values of the flags.
// Addresses appear in messages, so a password must not get further than this.
func TakeURLs(args []string, user, password *string, tls *client.TLS) error {
	for i, arg := range args {
		if !IsURL(arg) {
			continue
		}
		a, err := Address{User: *user, Password: *password}.Parse(arg)
		if err != nil {
			return err
		}
		args[i], *user, *password, tls.Enabled = a.Addr, a.User, a.Password, tls.Enabled || a.TLS
	}
	return nil
}

// IsURL reports whether an argument has a scheme or a login.
func IsURL(arg string) bool { return strings.Contains(arg, "://") || strings.Contains(arg, "@") }

// resolveTime is short, because some of the nodes that an operator names may hang.
const resolveTime = 2 * time.Second

// ResolveAll replaces the proxy ports among args by the ordinary ports of their nodes. It returns the first
// client.ErrProxyPort or client.TLSError, and leaves other problems for the tool to find.
func ResolveAll(ctx context.Context, login client.Login, args []string) error {
	ctx, cancel := context.WithTimeout(ctx, resolveTime)
	defer cancel()
	errs := make([]error, len(args))
	var wg sync.WaitGroup
	for i, arg := range args {
		if _, _, err := net.SplitHostPort(arg); err != nil { // a node's ID, or a number
			continue
		}
		wg.Go(func() {
			if addr, err := login.Resolve(ctx, client.Addr(arg)); addr != client.Addr(arg) {
				args[i] = addr
			} else if errors.Is(err, client.ErrProxyPort) || errors.As(err, new(client.TLSError)) {
				errs[i] = err
			}
		})
	}
	wg.Wait()
	return cmp.Or(errs...)
}
