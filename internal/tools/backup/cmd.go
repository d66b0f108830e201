package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"runtime/debug"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/tools/cmdline"
	"github.com/skeindb/skein/internal/tools/terminal"
)

// heapLimit keeps a backup to S3 within 256 MB. Its buffers take about 120 MB at most, and the garbage
// collector would let the heap grow to twice that.
const heapLimit = 176 << 20

// Command returns "skein backup".
func Command(remote archive.Remote) *cobra.Command {
	r := &Options{}
	o := archive.Options{Remote: remote}
	cmd := &cobra.Command{
		Use:   "backup [flags] NODE DEST",
		Short: "Back up a server or a cluster",
		Long: `Save a server, or the whole cluster that NODE belongs to, as it is at one point in
time. DEST is a folder or s3://bucket/prefix. Use one DEST for each cluster.

With --follow the command keeps running and archives every change, so that
"skein restore --to" can restore any time since the backup began.`,
		Example: `  skein backup :7000 /var/backups/skein
  skein backup --follow --retain 7d :7000 s3://backups/sessions`,
		Args:              cmdline.Args(2, 2),
		ValidArgsFunction: cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault),
	}
	fs := cmd.Flags()
	login := cmdline.LoginFlags(fs)
	cmdline.FallbackFlag(fs, &r.Fallbacks)
	o.EndpointFlag(fs)
	fs.BoolVar(&r.Follow, "follow", false, "keep running and archive all changes")
	fs.BoolVar(&r.Users, "users", false, "also save the ACL users, with their password hashes")
	fs.StringArrayVar(&o.Recipients, "encrypt-to", nil, "encrypt for this age public `key`, or the keys in this file; may be repeated")
	every := fs.String("snapshot-every", "6h", "with --follow, the `period` between two snapshots")
	retain := fs.String("retain", "0", "keep only what is needed to restore any time within this `period`, such as 7d; 0 keeps everything")
	fs.IntVar(&r.Retain.Keep, "keep", archive.DefaultKeep, "with --retain, "+keepUsage)
	commit := fs.String("commit-interval", "", "with --follow, write the latest changes to DEST once in each `period` (default 500ms, or 1s for S3)")
	idle := fs.String("idle-interval", "", "with --follow, the `period` between two updates of DEST while nothing changes (default: --commit-interval, and at least 20s for S3)")
	fs.BoolVar(&r.AllowPartial, "allow-partial", false, "do not wait for a primary that is down, and exit with 0 even if its shard cannot be saved")
	cmd.MarkFlagsMutuallyExclusive("follow", "allow-partial")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		var errs [4]error
		r.SnapshotEvery, errs[0] = archive.ParsePeriod(*every)
		r.Retain.Period, errs[1] = archive.ParsePeriod(*retain)
		r.CommitEvery, errs[2] = parseInterval("--commit-interval", *commit)
		r.IdleEvery, errs[3] = parseInterval("--idle-interval", *idle)
		l, node, loginErr := login(args[0])
		a, openErr := archive.Open(args[1], o)
		if err := cmp.Or(cmp.Or(errs[:]...), loginErr, openErr); err != nil {
			return err
		} else if r.SnapshotEvery < time.Second {
			return errors.New("--snapshot-every must be at least 1s")
		} else if r.Retain.Keep < 1 {
			return errKeep
		}
		if a.IsRemote() && os.Getenv("GOMEMLIMIT") == "" {
			defer debug.SetMemoryLimit(debug.SetMemoryLimit(heapLimit))
		}
		ctx, stop := cmdline.Interruptible(cmd.Context())
		defer stop()
		if err := cmdline.CheckHost(cmd, args[0]); err != nil {
			if last, _ := (&archive.Watcher{Archive: a}).Latest(ctx); last == nil || last.Source != node.Addr { // or else it is a host
				return err
			}
		}
		return Run(ctx, *r, l, node.Addr, a, cmd.OutOrStdout())
	}
	cmd.AddCommand(listCommand(o), verifyCommand(o), logCommand(o), pruneCommand(o), repairCommand(o), metricsCommand(o))
	cmdline.SuggestSubcommands(cmd)
	return cmd
}

func parseInterval(flag, text string) (time.Duration, error) {
	if text == "" {
		return 0, nil
	}
	d, err := archive.ParsePeriod(text)
	if err == nil && (d < pollEvery || d > time.Hour) {
		err = fmt.Errorf("%s must be from 100ms to 1h", flag)
	}
	return d, err
}

// reading completes a command whose first argument is an archive. It fails if a manifest cannot be read,
// unless run removes that backup from c.Unreadable.
func reading(cmd *cobra.Command, o archive.Options, run func(ctx context.Context, a *archive.Archive, c archive.Contents, args []string, out *terminal.Progress) error) *cobra.Command {
	o.ReadFlags(cmd.Flags())
	cmd.ValidArgsFunction = cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		a, c, err := archive.Existing(cmd.Context(), args[0], o)
		if err != nil {
			return err
		}
		err = run(cmd.Context(), a, c, args[1:], terminal.NewProgress(cmd.OutOrStdout()))
		return errors.Join(c.Err(), err)
	}
	return cmd
}

// listedLog is how many bytes at the end of the newest log are checked for missing files by "list".
const listedLog = 1 << 30

func listCommand(o archive.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use:        "list [flags] DEST",
		SuggestFor: []string{"ls", "show", "status", "info"},
		Short:      "Show the times that can be restored",
		Long: `Show each backup in DEST with the times that it can restore, its gaps, and the number
of keys at the end of each period. The command does not check the data; use
"skein backup verify" for that.`,
		Example: `  skein backup list /var/backups/skein`,
		Args:    cmdline.Args(1, 1),
	}
	return reading(cmd, o, func(ctx context.Context, a *archive.Archive, c archive.Contents, _ []string, out *terminal.Progress) error {
		for _, b := range c.Backups {
			out.Linef("Backup %s of %s: %s, %s", b.ID, b.Source, terminal.Plural(len(b.Snapshots), "snapshot"), terminal.Size(b.Size()))
			keys := b.Keys()
			for i, r := range b.Ranges() {
				if i > 0 {
					out.Linef("  gap: %s", b.Gaps[i-1].Reason)
				}
				for _, p := range b.Periods(r) {
					if p.StaleFrom == 0 {
						out.Linef("  restorable from %s to %s", p.From, p.To)
					} else {
						out.Linef("  slots were moving until %s; those slots are restored as they were before their move, at %s or later", p.To, p.StaleFrom)
					}
				}
				out.Linef("    about %s", terminal.Plural(keys[i], "key"))
			}
			for _, text := range b.Caveats() {
				out.Linef("  warning: %s", text)
			}
		}
		if n := len(c.Backups); n > 0 {
			b := c.Backups[n-1]
			if s, err := a.Survey(ctx, b, b.LogEnd-listedLog); err != nil {
				return err
			} else if len(s.Missing) > 0 {
				out.Linef("  warning: %s; run skein backup verify", describeMissing(a, b.ID, s.Missing))
			}
		}
		for _, id := range c.Incomplete {
			out.Linef("Backup %s has no manifest: it is still being written, or was interrupted", id)
		}
		for _, id := range slices.Sorted(maps.Keys(c.Unreadable)) {
			if errors.Is(c.Unreadable[id], archive.ErrArchived) {
				out.Linef("Backup %s is in an archive storage class: retrieve its files before you restore it", id)
				delete(c.Unreadable, id)
			}
		}
		return nil
	})
}
