package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
)

// DialFunc connects to host:port.
type DialFunc = func(ctx context.Context, addr string) (net.Conn, error)

// Flags parses flags that may also follow the other arguments, and returns those others.
func Flags(fs *flag.FlagSet, args []string) (rest []string, err error) {
	for {
		if err := fs.Parse(args); err != nil {
			return nil, err
		}
		if fs.NArg() == 0 {
			return rest, nil
		}
		rest, args = append(rest, fs.Arg(0)), fs.Args()[1:]
	}
}

// TLS adds the flags of redis-cli for TLS to fs. After fs has been parsed, the function
// that it returns gives what connects as they say.
func TLS(fs *flag.FlagSet) func() (DialFunc, error) {
	on := fs.Bool("tls", false, "speak TLS")
	authorities := fs.String("cacert", "", "file with the certificates of authorities to believe (default: the system's)")
	cert := fs.String("cert", "", "file with the certificate to show")
	key := fs.String("key", "", "file with its key")
	name := fs.String("sni", "", "name that the server has to prove (default: any that an authority vouches for)")
	insecure := fs.Bool("insecure", false, "believe any server")
	return func() (DialFunc, error) {
		if !*on {
			if *authorities+*cert+*key+*name != "" || *insecure {
				return nil, errors.New("--cacert, --cert, --key, --sni and --insecure want --tls")
			}
			return Dial, nil
		}
		conf := &tls.Config{ServerName: *name, MinVersion: tls.VersionTLS12}
		var roots *x509.CertPool // nil: the system's
		if *authorities != "" {
			text, err := os.ReadFile(*authorities)
			if err != nil {
				return nil, fmt.Errorf("--cacert: %w", err)
			}
			roots = x509.NewCertPool()
			if !roots.AppendCertsFromPEM(text) {
				return nil, fmt.Errorf("--cacert: %s: no certificate in it", *authorities)
			}
		}
		if (*cert == "") != (*key == "") {
			return nil, errors.New("--cert and --key belong together")
		}
		if *cert != "" {
			pair, err := tls.LoadX509KeyPair(*cert, *key)
			if err != nil {
				return nil, fmt.Errorf("--cert %s: %w", *cert, err)
			}
			conf.Certificates = []tls.Certificate{pair}
		}
		// Redirects lead to addresses, which certificates seldom name. So the name counts
		// only if one is given, as in redis-cli; the authority always does.
		conf.InsecureSkipVerify = true
		if !*insecure {
			conf.VerifyConnection = func(s tls.ConnectionState) error {
				o := x509.VerifyOptions{Roots: roots, DNSName: *name, Intermediates: x509.NewCertPool()}
				for _, c := range s.PeerCertificates[1:] {
					o.Intermediates.AddCert(c)
				}
				_, err := s.PeerCertificates[0].Verify(o)
				return err
			}
		}
		d := &tls.Dialer{NetDialer: &net.Dialer{Timeout: dialTimeout}, Config: conf}
		return func(ctx context.Context, addr string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, dialTimeout) // the handshake too
			defer cancel()
			return d.DialContext(ctx, "tcp", addr)
		}, nil
	}
}
