// Package status implements "skein status" and "skein ping". Package health does the inspection.
// The commands are kept apart from it because the server imports health.
package status

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/cmdline"
	"github.com/skeindb/skein/internal/tools/health"
	"github.com/skeindb/skein/internal/tools/terminal"
)

// Exit codes of "skein status".
const (
	exitWarning = 1
	exitAlarm   = 2
	exitUnknown = 3
)

type options struct {
	user, password string
	tls            client.TLS
	watch, json    bool
	strict         bool
	events         int
}

// Command returns "skein status".
func Command() *cobra.Command {
	var o options
	cmd := &cobra.Command{
		Use:   "status [flags] [HOST:PORT ...]",
		Short: "Show the health of a cluster and its recent events",
		Long: `Show the health of a cluster, or of a server and its replicas. Name any node;
the default is 127.0.0.1:6379.

Each problem comes with a command that helps. If the nodes have a password, set
REDISCLI_AUTH before you paste the command.

The exit code is 0 if all is healthy, 1 if something needs attention, 2 if reads
or writes are refused, and 3 if the state could not be determined.

If clients wait noticeably, for example for a lock or the disk, the output names the
cause. That does not change the exit code.

A layout in which failover is not automatic (fewer than three voters, or
cluster-replica-no-failover), or in which the loss of one of several zones or hosts
would stop the cluster or a shard, is reported, but causes exit code 1 only with
--strict.`,
		Example: `  skein status 10.0.0.1:7000
  skein status --watch :7000
  skein status --json :7000 | jq .verdict`,
		RunE: func(cmd *cobra.Command, seeds []string) error { return o.run(seeds, cmd.OutOrStdout()) },
	}
	fs := cmd.Flags()
	fs.BoolVar(&o.watch, "watch", false, "refresh every second until Ctrl-C")
	fs.BoolVar(&o.json, "json", false, "print JSON, one line for each refresh")
	fs.BoolVar(&o.strict, "strict", false, "also exit with 1 if the layout prevents automatic failover")
	fs.IntVar(&o.events, "events", 10, "`number` of recent events to show")
	cmdline.AuthFlags(fs, &o.user, &o.password)
	cmdline.TLSFlags(fs, &o.tls)
	cmdline.FailWith(cmd, exitUnknown)
	return cmd
}

func (o *options) run(seeds []string, stdout io.Writer) error {
	if err := cmdline.TakeURLs(seeds, &o.user, &o.password, &o.tls); err != nil {
		return err
	}
	if len(seeds) == 0 {
		seeds = []string{""}
	}
	for i, s := range seeds {
		seeds[i] = client.Addr(s)
	}
	if o.events < 0 {
		return fmt.Errorf("--events %d: the number cannot be negative", o.events)
	}
	dial, err := o.tls.Dialer()
	if err != nil {
		return err
	}
	watch := func() *health.Watcher {
		return health.New(health.Options{Seeds: seeds, NameKeys: true, Auth: func() (string, string) { return o.user, o.password }, Dial: dial, Flags: client.Flags(o.user, o.tls)})
	}
	w := watch()
	defer func() { w.Close() }()
	ctx, cancel := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer cancel()
	colour := os.Getenv("NO_COLOR") == "" && terminal.Is(stdout)
	for {
		p := w.Look(ctx)
		if !p.Cluster { // a proxy port looks like a standalone server, or is silent while its primary is down
			ordinary := slices.Clone(seeds)
			if err := cmdline.ResolveAll(ctx, client.Login{User: o.user, Password: o.password, Dial: dial}, ordinary); !slices.Equal(ordinary, seeds) {
				w.Close()
				seeds = ordinary
				w = watch()
				p = w.Look(ctx)
			} else if errors.Is(err, client.ErrProxyPort) {
				return err
			}
		}
		o.notePassword(p)
		if o.json {
			text, err := json.Marshal(p)
			if err != nil {
				return err
			}
			fmt.Fprintln(stdout, terminal.EscapeJSON(string(text)))
		} else {
			text := p.Text(w.Events(0), o.events, colour)
			if o.watch && colour {
				text = "\x1b[H\x1b[2J" + text
			}
			io.WriteString(stdout, text)
		}
		if !o.watch {
			return o.outcome(p)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(time.Second):
		}
	}
}

// notePassword says how the recommended commands get the password, if the environment does not have it.
func (o *options) notePassword(p *health.Picture) {
	hasCommand := slices.ContainsFunc(p.Findings, func(f health.Finding) bool { return f.Command != "" })
	if hasCommand && o.password != "" && o.password != os.Getenv("REDISCLI_AUTH") {
		p.Notes = slices.Insert(p.Notes, 0, "The recommended commands do not contain the password. Export it as REDISCLI_AUTH before you paste one.")
	}
}

// outcome returns the exit code for a picture.
func (o *options) outcome(p *health.Picture) error {
	switch {
	case p.Silent():
		return cmdline.Exit(exitUnknown)
	case p.Level == health.Alarm:
		return cmdline.Exit(exitAlarm)
	case p.Level == health.Warning, o.strict && !p.Faultless():
		return cmdline.Exit(exitWarning)
	}
	return nil
}
