package status

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/skeindb/skein/internal/tools/client"
	"github.com/skeindb/skein/internal/tools/cmdline"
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
	)
	cmd := &cobra.Command{
		Use:   "ping [flags] [HOST:PORT]",
		Short: "Check that a node is alive, or ready",
		Long: `Check that a node is alive, for init systems and container probes. A node that is
loading its data or asks for a password counts as alive.

With --ready the node must also serve clients: its data is loaded and, on a
replica, in sync with the primary. Only --ready needs --user and --pass.

The exit code is 0 for yes and 1 for no. The default address is 127.0.0.1:6379.`,
		Example: `  skein ping :7000
  REDISCLI_AUTH=secret skein ping --ready 10.0.0.1:6379`,
		Args: cmdline.Args(0, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			addr := client.Addr(strings.Join(args, ""))
			dial, err := tls.Dialer()
			if err != nil {
				return fmt.Errorf("%s: %w", addr, err)
			}
			answer, err := ping(dial, addr, ready, user, password)
			if err != nil {
				return fmt.Errorf("%s: %w", addr, err)
			}
			fmt.Fprintln(cmd.OutOrStdout(), terminal.Escape(answer))
			return nil
		},
	}
	cmd.Flags().BoolVar(&ready, "ready", false, "require that the node serves clients")
	cmdline.AuthFlags(cmd.Flags(), &user, &password)
	cmdline.TLSFlags(cmd.Flags(), &tls)
	return cmd
}

// ping returns what the node answered, or why it is not alive or not ready.
func ping(dial client.DialFunc, addr string, ready bool, user, password string) (answer string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), pingTime)
	defer cancel()
	conn, err := dial(ctx, addr)
	if err != nil {
		return "", err
	}
	if !ready {
		user, password = "", ""
	}
	c, err := client.On(conn, user, password, pingTime)
	if err != nil {
		return "", err
	}
	defer c.Close()
	v, err := c.Ask(pingTime, "PING")
	if !ready && client.Refused(err) {
		return err.Error(), nil // a refusal is an answer
	}
	if err != nil || !ready {
		return v.Text(), err
	}
	info, err := c.Ask(pingTime, "INFO", "replication")
	if err == nil && strings.Contains(info.Text(), "master_link_status:down") {
		err = errors.New("the replica has no link to its primary, or does not have its data yet")
	}
	return v.Text(), err
}
