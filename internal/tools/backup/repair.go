package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/tools/cmdline"
	"github.com/skeindb/skein/internal/tools/terminal"
)

func repairCommand(o archive.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use:        "repair [flags] DEST",
		SuggestFor: []string{"fix"},
		Short:      "Rebuild lost or damaged manifests",
		Long: `Write a new manifest for each backup in DEST whose manifest is lost or damaged, from
the backup's other files. This deletes no data, and needs no private key. Run
"skein backup verify" afterwards. The exit code is 1 if a backup cannot be repaired.`,
		Example:           `  skein backup repair /var/backups/skein`,
		Args:              cmdline.Args(1, 1),
		ValidArgsFunction: cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault),
	}
	o.EndpointFlag(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		a, c, err := archive.Existing(cmd.Context(), args[0], o)
		if err != nil {
			return err
		}
		out := terminal.NewProgress(cmd.OutOrStdout())
		n, err := repair(cmd.Context(), a, c, out)
		for _, id := range slices.Concat(c.Incomplete, slices.Sorted(maps.Keys(c.Unreadable))) {
			if problem := c.Unreadable[id]; problem == nil || archive.IsLost(problem) {
				err = errors.Join(err, fmt.Errorf("backup %s %w; skein restore reads its shard-*.rdb.zst as files", id, archive.ErrNoCheckpoint))
			}
		}
		if err = errors.Join(c.Err(), err); n == 0 && err == nil {
			out.Linef("No manifest needs a repair.")
		}
		return err
	}
	return cmd
}

// repair saves the manifests that Recover has rebuilt, and returns their number.
func repair(ctx context.Context, a *archive.Archive, c archive.Contents, out *terminal.Progress) (n int, all error) {
	for _, b := range c.Backups {
		if len(b.Damage) == 0 {
			continue
		}
		problem := b.Damage[0]
		if err := a.Repair(ctx, b); err != nil {
			all = errors.Join(all, fmt.Errorf("repair backup %s: %w", b.ID, err))
			continue
		}
		n++
		out.Linef("Repaired the manifest of backup %s, which ends at %s (%v).", b.ID, b.To, problem)
	}
	return n, all
}
