package status

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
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
		proxyPort      uint16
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
node must be a member of a cluster and report cluster_state:ok. A Skein node
at maxclients stays ready, because it serves the clients that it has. Only --ready
needs --user and --pass.

With --proxy-port, the node's proxy port must be able to serve too. A replica then
stays ready during a failover, because its clients wait there for the new primary.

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
				if port := os.Getenv("SKEIN_READY_PROXY"); port != "" && !cmd.Flags().Changed("proxy-port") {
					if err := cmd.Flags().Set("proxy-port", port); err != nil {
						return fmt.Errorf("SKEIN_READY_PROXY: %w", err)
					}
				}
				err = health.Ready(cmd.Context(), health.Options{Dial: dial, Auth: func() (string, string) { return user, password }}, addr, allow)
				if proxyPort != 0 {
					err = proxyReady(cmd.Context(), dial, addr, proxyPort, user, password, err)
				}
			} else {
				answer, err = ping(cmd.Context(), dial, addr)
			}
			if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
				return fmt.Errorf("%s closed the connection: %w. It may have no room for another connection, or require --tls", addr, err)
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
	cmd.Flags().Uint16Var(&proxyPort, "proxy-port", 0, "with --ready, also check the node's proxy port, which has this `number` (default $SKEIN_READY_PROXY)")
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

// proxyReady combines the health of a node's proxy port with ordinary, the result of health.Ready.
func proxyReady(ctx context.Context, dial client.DialFunc, addr string, port uint16, user, password string, ordinary error) error {
	ctx, cancel := context.WithTimeout(ctx, pingTime)
	defer cancel()
	info := func(addr, section string) (map[string]string, error) {
		conn, err := dial(ctx, addr)
		if err != nil {
			return nil, err
		}
		c, err := client.On(conn, user, password, pingTime)
		if err != nil {
			return nil, err
		}
		defer c.Close()
		v, err := c.Ask(pingTime, "INFO", section)
		return client.Fields(v.Text()), err
	}
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return err
	}
	fields, err := info(net.JoinHostPort(host, fmt.Sprint(port)), "proxy-health")
	switch {
	case err != nil:
		return err
	case fields["proxy_ready"] == "":
		return fmt.Errorf("port %d is not the proxy port of a cluster node", port)
	case fields["proxy_ready"] != "yes":
		return fmt.Errorf("the proxy port cannot serve clients (%s)", fields["proxy_state"])
	case fields["proxy_state"] == "failover":
		// A replica that has never been in sync must not let a rolling update go on.
		link, err := info(addr, "replication")
		if err == nil && link["master_link_down_since_seconds"] != "-1" && link["master_sync_in_progress"] == "0" {
			return nil
		}
	}
	return ordinary
}
