// Package cli implements "skein cli". It sends commands, typed or given as arguments, to a
// server and shows the replies as redis-cli does. It follows a cluster's redirects by
// itself.
//
// Read cli.go (the command line), session.go (connections), transaction.go, print.go (replies),
// line.go (words and completion), pipe.go (--pipe).
package cli

import (
	"net"
	"os"

	"github.com/spf13/cobra"

	"github.com/skeindb/skein/internal/tools/client"
	"github.com/skeindb/skein/internal/tools/cmdline"
	"github.com/skeindb/skein/internal/tools/terminal"
)

// Command returns "skein cli".
func Command() *cobra.Command {
	var (
		s                 session
		tls               client.TLS
		host, port        string
		raw, pretty, pipe bool
	)
	cmd := &cobra.Command{
		Use:   "cli [flags] [command [argument ...]]",
		Short: "Send commands to a server, like redis-cli",
		Long: `Send a command to a server and print the reply. Without a command, read commands
from standard input. Cluster redirects are followed.`,
		Example: `  skein cli -p 7000
  skein cli -h 10.0.0.1 GET greeting`,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if s.dial, err = tls.Dialer(); err != nil {
				return err
			}
			stdin, stderr := cmd.InOrStdin(), cmd.ErrOrStderr()
			s.out, s.addr = cmd.OutOrStdout(), net.JoinHostPort(host, port)
			s.people = (terminal.Is(s.out) || pretty) && !raw
			defer s.hangUp()
			switch {
			case pipe:
				return cmdline.Exit(s.pipe(stdin, stderr))
			case len(args) > 0:
				if err := s.run(args); err != nil {
					return err
				}
				return cmdline.Exit(s.failed)
			case terminal.Is(stdin):
				return cmdline.Exit(s.talk(stdin.(*os.File), stderr))
			}
			return cmdline.Exit(s.script(stdin, stderr))
		},
	}
	fs := cmd.Flags()
	fs.Bool("help", false, "help for cli")
	fs.StringVarP(&host, "host", "h", "127.0.0.1", "server host")
	fs.StringVarP(&port, "port", "p", "6379", "server port")
	fs.BoolVarP(&s.resp3, "resp3", "3", false, "use RESP3")
	fs.IntVarP(&s.db, "db", "n", 0, "database number")
	fs.BoolVar(&raw, "raw", false, "print raw replies, also on a terminal")
	fs.BoolVar(&pretty, "no-raw", false, "print formatted replies, also into a pipe")
	fs.BoolVar(&pipe, "pipe", false, "send standard input as it is, and count the replies")
	fs.BoolP("follow", "c", true, "follow cluster redirects")
	fs.Bool("no-auth-warning", false, "accepted for compatibility with redis-cli")
	cmdline.AuthFlags(fs, &s.user, &s.password)
	cmdline.TLSFlags(fs, &tls)
	cmdline.FlagsFirst(cmd)
	return cmd
}
