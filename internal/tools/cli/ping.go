package cli

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/tools/client"
)

const pingUsage = `Usage: skein ping [flags] [HOST:PORT]

Asks whether a node is alive. One that loads its data, or wants a password, is. With --ready
it also has to serve: its data is loaded and, on a replica, in step with the primary.
Exit code: 0 yes, 1 no.

`

// pingTime is the longest time to wait for a node.
const pingTime = 3 * time.Second

// PingMain runs the command "skein ping", which init systems and containers use to look
// after a node.
func PingMain(args []string, stdout, stderr io.Writer) int {
	fs := flag.NewFlagSet("skein ping", flag.ContinueOnError)
	fs.SetOutput(stderr)
	user := fs.String("user", "", "name of the user (--ready)")
	password := fs.String("a", os.Getenv("REDISCLI_AUTH"), "password (--ready; default: $REDISCLI_AUTH)")
	ready := fs.Bool("ready", false, "it also has to serve")
	dialer := client.TLS(fs)
	fs.Usage = func() {
		fmt.Fprint(fs.Output(), pingUsage)
		fs.PrintDefaults()
	}
	rest, err := client.Flags(fs, args)
	switch {
	case errors.Is(err, flag.ErrHelp):
		return 0
	case err != nil:
		return 1
	case len(rest) > 1:
		fs.Usage()
		return 1
	}
	addr := client.Addr("")
	if len(rest) == 1 {
		addr = client.Addr(rest[0])
	}
	dial, err := dialer()
	if err == nil {
		var answer string
		if answer, err = ping(dial, addr, *ready, *user, *password); err == nil {
			fmt.Fprintln(stdout, answer)
			return 0
		}
	}
	fmt.Fprintf(stderr, "skein ping: %s: %v\n", addr, err)
	return 1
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
