package status

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/cmdline"
	"github.com/skeindb/skein/internal/tools/health"
	"github.com/skeindb/skein/internal/tools/terminal"
)

// pingTime is the longest time to wait for a node.
const pingTime = 3 * time.Second

// PingCommand returns "skein ping".
func PingCommand() *cobra.Command {
	var (
		user, password string
		tls            client.TLS
		ready          bool
		allow          health.Tolerance
	)
	cmd := &cobra.Command{
		Use:   "ping [flags] [HOST:PORT]",
		Short: "Check that a node is alive, or ready",
		Long: `Check that a node is alive, for init systems and container probes. A node that is
loading its data or asks for a password counts as alive. A node that reports a
stuck lock does not.

With --ready the node must also serve clients. Its data must be loaded, a primary
must accept reads and writes, and a replica must be in sync. In cluster mode the
node must be a member of a cluster and report cluster_state:ok. Only --ready
needs --user and --pass.

The exit code is 0 for yes and 1 for no. The default address is 127.0.0.1:6379.`,
		Example: `  skein ping :7000
  REDISCLI_AUTH=secret skein ping --ready 10.0.0.1:6379`,
		Args: cmdline.Args(0, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cmdline.TakeURLs(args, &user, &password, &tls); err != nil {
				return err
			}
			addr := client.Addr(strings.Join(args, ""))
			dial, err := tls.Dialer()
			if err != nil {
				return fmt.Errorf("%s: %w", addr, err)
			}
			answer := "PONG"
			if ready {
				err = health.Ready(cmd.Context(), health.Options{Dial: dial, Auth: func() (string, string) { return user, password }}, addr, allow)
			} else {
				answer, err = ping(cmd.Context(), dial, addr)
			}
			if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
				return fmt.Errorf("%s closed the connection: %w. Check whether it requires --tls", addr, err)
			} else if err != nil {
				return fmt.Errorf("%s: %w", addr, err)
			}
			fmt.Fprintln(cmd.OutOrStdout(), terminal.Escape(answer))
			return nil
		},
	}
	cmd.Flags().BoolVar(&ready, "ready", false, "require that the node serves clients")
	cmd.Flags().BoolVar(&allow.ReadOnly, "allow-read-only", false, "with --ready, accept a primary that serves reads but refuses writes")
	cmd.Flags().BoolVar(&allow.LostShard, "allow-lost-shard", false, "with --ready, accept a node that answers CLUSTERDOWN while another shard has failed")
	cmdline.AuthFlags(cmd.Flags(), &user, &password)
	cmdline.TLSFlags(cmd.Flags(), &tls)
	return cmd
}

// ping returns what the node answers to PING. An error reply counts as an answer, except STUCK.
func ping(ctx context.Context, dial client.DialFunc, addr string) (answer string, err error) {
	ctx, cancel := context.WithTimeout(ctx, pingTime)
	defer cancel()
	conn, err := dial(ctx, addr)
	if err != nil {
		return "", err
	}
	c, err := client.On(conn, "", "", pingTime)
	if err != nil {
		return "", err
	}
	defer c.Close()
	v, err := c.Ask(pingTime, "PING")
	if client.Refused(err) && !client.HasCode(err, "STUCK") {
		return err.Error(), nil
	}
	return v.Text(), err
}
