package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/tools/cmdline"
	"github.com/skeindb/skein/internal/tools/terminal"
)

func pruneCommand(o archive.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use:        "prune --retain PERIOD [flags] DEST",
		SuggestFor: []string{"rm", "delete", "clean"},
		Short:      "Delete old backups now",
		Long: `Delete at once what "skein backup --retain" would delete over time. This needs no
server and no private key. It works while DEST is full, and while a backup is running.

The newest state from before the period is always kept, and so are at least as many
backups as --keep says. If the number of keys has fallen to less than half, that may be
an unnoticed loss, so the backups from before the fall are kept too, unless you add
--accept-fewer-keys.`,
		Example:           `  skein backup prune --retain 3d --dry-run /var/backups/skein`,
		Args:              cmdline.Args(1, 1),
		ValidArgsFunction: cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault),
	}
	var p archive.Policy
	fs := cmd.Flags()
	o.EndpointFlag(fs)
	retain := fs.String("retain", "", "keep what is needed to restore any time within this `period`, such as 7d")
	fs.IntVar(&p.Keep, "keep", archive.DefaultKeep, keepUsage)
	fs.BoolVar(&p.AcceptFewerKeys, "accept-fewer-keys", false, "confirm that a fall in the number of keys was intended")
	dryRun := fs.Bool("dry-run", false, "only show what would be deleted")
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if p.Period, err = archive.ParsePeriod(cmp.Or(*retain, "0")); err != nil {
			return err
		} else if p.Period == 0 {
			return errors.New("give the period to keep, such as --retain 7d")
		} else if p.Keep < 1 {
			return errKeep
		}
		a, err := archive.Open(args[0], o)
		if err == nil {
			_, err = prune(cmd.Context(), a, p, archive.TimeOf(time.Now()), *dryRun, terminal.NewProgress(cmd.OutOrStdout()))
		}
		return err
	}
	return cmd
}

const keepUsage = "keep at least this `number` of backups, whatever their age"

var errKeep = errors.New("--keep must be at least 1")

// prune applies a policy without a delay.
func prune(ctx context.Context, a *archive.Archive, p archive.Policy, now archive.Time, dryRun bool, out *terminal.Progress) (d archive.Decision, err error) {
	c, err := a.List(ctx, "")
	if err != nil {
		return d, err
	} else if len(c.Backups) == 0 {
		return d, cmp.Or(c.Err(), fmt.Errorf("there is no complete backup in %s", a))
	}
	if d = p.Decide(c.Backups, now); d.Drop != nil {
		reportDrop(out, d)
	}
	if !dryRun {
		var deleted []string
		deleted, err = a.Expire(ctx, c, d, now, 0)
		reportDeleted(out, deleted)
	}
	for _, b := range c.Backups {
		switch cutoff, trims := d.Cutoff[b.ID]; {
		case slices.Contains(d.Delete, b.ID):
			if dryRun {
				out.Linef("Would delete backup %s.", b.ID)
			}
		case trims && !dryRun:
			trimmed, files, trimErr := a.TrimNow(ctx, b.ID, cutoff)
			if err = errors.Join(err, trimErr); trimErr == nil {
				out.Linef("Backup %s stays, from %s on. Deleted %s.", b.ID, trimmed.From, terminal.Plural(files, "file"))
			} else if archive.IsLost(trimErr) {
				delete(d.Cutoff, b.ID) // a running backup must not trim itself either
			}
		case trims && b.Trim(cutoff):
			out.Linef("Would delete the times before %s from backup %s.", b.From, b.ID)
		default:
			out.Linef("Backup %s stays.", b.ID)
		}
	}
	return d, err
}

func reportDeleted(out *terminal.Progress, ids []string) {
	for _, id := range ids {
		out.Linef("Deleted backup %s, which was older than the retention period.", id)
	}
}

func reportDrop(out *terminal.Progress, d archive.Decision) {
	what := "the source"
	if d.Drop.Slots != "" {
		what = "the shard with slots " + d.Drop.Slots
	}
	out.Linef("Warning: %s had %s at %s, and %d at %s. The backups from before that are kept until at least %s. If no data was lost, skein backup prune --accept-fewer-keys deletes them sooner.",
		what, terminal.Plural(d.Drop.Had, "key"), d.Drop.Before, d.Drop.Has, d.Drop.After, d.Until)
}
