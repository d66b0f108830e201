// Package kube implements "skein kubernetes": the tasks of the Helm chart that need the Kubernetes API.
package kube

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/cmdline"
	"github.com/skeindb/skein/internal/tools/health"
	"github.com/skeindb/skein/internal/tools/terminal"
)

// Command returns "skein kubernetes".
func Command() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "kubernetes",
		Short:   "Tasks that the Helm chart runs in its pods",
		Example: "  skein kubernetes wait app.kubernetes.io/instance=shop",
		Args:    cmdline.Args(0, 0),
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(rollCommand(), waitCommand(), secretCommand(), onDeleteCommand(), withPasswordCommand())
	return cmd
}

func rollCommand() *cobra.Command {
	var user, password string
	var tls client.TLS
	cmd := &cobra.Command{
		Use:   "roll [flags] SELECTOR",
		Short: "Replace outdated pods while the cluster can spare them",
		Long: `Keep running, and evict the outdated pods of the StatefulSets that match the label
SELECTOR, one at a time. A pod is not evicted while it is the last serving copy of a
shard with replicas, or while elections would have no majority without it.`,
		Example: "  skein kubernetes roll app.kubernetes.io/instance=shop",
		Args:    cmdline.Args(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			err := repeat(cmd, func(ctx context.Context, a *api) (bool, error) {
				pods, err := a.pods(ctx, args[0])
				if err != nil {
					return false, err
				}
				dial, err := tls.Dialer() // each time, because certificates are renewed
				if err != nil {
					return false, err
				}
				p, err := nextPod(pods, func(addr string) *health.Picture {
					w := health.New(health.Options{Seeds: []string{addr}, Dial: dial, Auth: func() (string, string) { return user, password },
						Flags: client.Flags(user, tls), Brief: true})
					defer w.Close()
					return w.Look(ctx)
				})
				if p == nil {
					return false, err
				}
				if err = a.evict(ctx, *p); err == nil {
					fmt.Fprintln(cmd.OutOrStdout(), "Replacing pod", p.name)
				}
				return false, err
			})
			if errors.Is(err, context.Canceled) {
				return nil
			}
			return err
		},
	}
	cmdline.AuthFlags(cmd.Flags(), &user, &password)
	cmdline.TLSFlags(cmd.Flags(), &tls)
	return cmd
}

func waitCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "wait SELECTOR",
		Short:   "Wait until the pods of StatefulSets are up to date and ready",
		Example: "  skein kubernetes wait app.kubernetes.io/instance=shop",
		Args:    cmdline.Args(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return repeat(cmd, func(ctx context.Context, a *api) (bool, error) {
				pods, err := a.pods(ctx, args[0])
				for _, p := range pods {
					if p.outdated || !p.ready {
						return false, fmt.Errorf("pod %s is outdated or not ready", p.name)
					}
				}
				return err == nil, err
			})
		},
	}
}

func secretCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "create-secret NAME",
		Short:   "Create a Secret with a random cluster-secret, unless it exists",
		Example: "  skein kubernetes create-secret shop-skein-bus",
		Args:    cmdline.Args(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			a, err := connect()
			if err != nil {
				return err
			}
			secret := map[string]map[string]string{"metadata": {"name": args[0]}, "stringData": {"secret": rand.Text() + rand.Text()}}
			switch err := a.call(cmd.Context(), http.MethodPost, core, "secrets", secret, nil); {
			case errors.Is(err, errConflict):
				fmt.Fprintf(cmd.OutOrStdout(), "The Secret %s already exists.\n", args[0])
			case err != nil:
				return err
			default:
				fmt.Fprintf(cmd.OutOrStdout(), "Created the Secret %s.\n", args[0])
			}
			return nil
		},
	}
}

// period is the time between two looks at the pods.
const period = 3 * time.Second

// repeat runs step until it is done or the process is stopped. It prints each new error, and goes on.
func repeat(cmd *cobra.Command, step func(context.Context, *api) (done bool, err error)) error {
	a, err := connect()
	if err != nil {
		return err
	}
	ctx, cancel := signal.NotifyContext(cmd.Context(), syscall.SIGINT, syscall.SIGTERM)
	defer cancel()
	for last := ""; ; {
		switch done, err := step(ctx, a); {
		case done:
			return nil
		case err == nil:
			last = ""
		case err.Error() != last && ctx.Err() == nil:
			last = err.Error()
			fmt.Fprintln(cmd.OutOrStdout(), "Waiting:", terminal.Escape(last))
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(period):
		}
	}
}
