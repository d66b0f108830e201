package cmdline

import (
	"os"

	"github.com/spf13/pflag"

	"github.com/skeindb/skein/internal/tools/client"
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
