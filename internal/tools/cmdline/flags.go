package cmdline

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/pflag"

	"github.com/skeindb/skein/internal/base/client"
)

// AuthFlags adds --user and -a, --pass.
func AuthFlags(fs *pflag.FlagSet, user, password *string) {
	fs.StringVar(user, "user", "", "log in as this ACL `user`")
	fs.StringVarP(password, "pass", "a", "", "log in with this `password` (default $REDISCLI_AUTH)")
	*password = os.Getenv("REDISCLI_AUTH") // not the flag's default, which --help would print
}

// TLSFlags adds the TLS flags of redis-cli.
func TLSFlags(fs *pflag.FlagSet, t *client.TLS) {
	fs.BoolVar(&t.Enabled, "tls", false, "connect with TLS")
	fs.StringVar(&t.CACert, "cacert", "", "`file` with the CA certificates to trust (default: those of the system)")
	fs.StringVar(&t.CACertDir, "cacertdir", "", "`directory` with the CA certificates to trust")
	fs.StringVar(&t.Cert, "cert", "", "`file` with the client certificate")
	fs.StringVar(&t.Key, "key", "", "`file` with the private key of the client certificate")
	fs.StringVar(&t.ServerName, "sni", "", "`name` to send to the server and to require in its certificate")
	fs.BoolVar(&t.Insecure, "insecure", false, "skip TLS certificate verification")
}

// LoginFlags adds AuthFlags and TLSFlags. Call the result after the flags are parsed, with the
// address from the command line.
func LoginFlags(fs *pflag.FlagSet) func(addr string) (client.Login, Address, error) {
	var login client.Login
	var tls client.TLS
	AuthFlags(fs, &login.User, &login.Password)
	TLSFlags(fs, &tls)
	return func(addr string) (client.Login, Address, error) {
		a, err := Address{User: login.User, Password: login.Password}.Parse(addr)
		if err == nil {
			login.User, login.Password, tls.Enabled = a.User, a.Password, tls.Enabled || a.TLS
			login.Flags = client.Flags(a.User, tls)
			login.Dial, err = tls.Dialer()
		}
		return login, a, err
	}
}

// FallbackFlag adds --fallback, for a tool that reaches a cluster through one node.
func FallbackFlag(fs *pflag.FlagSet, addrs *[]string) {
	fs.Func("fallback", "another `node` of the cluster, in case NODE is down; may be repeated", func(addr string) error {
		a, err := Address{}.Parse(addr)
		*addrs = append(*addrs, a.Addr)
		return err
	})
}

// FirstMember returns the first of these addresses at which a node of a formed cluster answers, and
// the nodes that it knows. It returns "" if there is none.
func FirstMember(ctx context.Context, login client.Login, addrs []string) (string, []client.Node) {
	for _, addr := range addrs {
		nodes, _ := login.Nodes(ctx, addr)
		for _, n := range nodes {
			if len(n.Slots) > 0 {
				return addr, nodes
			}
		}
	}
	return "", nil
}

// Interruptible returns a context that SIGINT and SIGTERM end. A second signal ends the process.
func Interruptible(parent context.Context) (context.Context, context.CancelFunc) {
	ctx, stop := signal.NotifyContext(parent, syscall.SIGINT, syscall.SIGTERM)
	context.AfterFunc(ctx, stop)
	return ctx, stop
}
