package backup

import (
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/tools/cmdline"
	"github.com/skeindb/skein/internal/tools/dataset"
	"github.com/skeindb/skein/internal/tools/terminal"
)

func verifyCommand(o archive.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use:        "verify [flags] DEST",
		SuggestFor: []string{"check", "validate"},
		Short:      "Read all backups back and check them",
		Long: `Check the checksum of every file, and replay the log on every snapshot as a restore
does, with temporary files in $TMPDIR. Without --identity, only the checksums of an
encrypted backup are checked. The exit code is 1 if anything is damaged or missing, or
cannot be replayed.`,
		Example: `  skein backup verify /var/backups/skein`,
		Args:    cmdline.Args(1, 1),
	}
	return reading(cmd, o, func(ctx context.Context, a *archive.Archive, c archive.Contents, _ []string, out *terminal.Progress) (all error) {
		for _, b := range c.Backups {
			for _, text := range b.Caveats() {
				out.Linef("Backup %s: %s.", b.ID, text)
			}
			sealed := len(b.Recipients) > 0 && !a.HasIdentity()
			if err := verify(ctx, a, b, sealed); err != nil {
				all = errors.Join(all, err)
			} else if sealed {
				out.Linef("Backup %s has the right checksums. It is encrypted: give --identity to check its content too.", b.ID)
			} else if a.HasIdentity() && len(b.Recipients) == 0 {
				out.Linef("Backup %s is intact. It is not encrypted, so --identity was not used.", b.ID)
			} else {
				out.Linef("Backup %s is intact.", b.ID)
			}
		}
		for _, id := range c.Incomplete {
			out.Linef("Backup %s has no manifest, and was not checked.", id)
			all = errors.Join(all, a.CheckIncomplete(ctx, id))
		}
		return all
	})
}

// verify checks a backup, which may be running. It starts again if files were deleted on purpose meanwhile.
func verify(ctx context.Context, a *archive.Archive, b *archive.Backup, sealed bool) error {
	const attempts = 3
	for n := 1; ; n++ {
		err := checkFiles(ctx, a, b, sealed)
		if err == nil && !sealed {
			err = dataset.Verify(ctx, a, b)
		}
		if !archive.IsLost(err) || n == attempts {
			return err
		}
		now, loadErr := a.Load(ctx, b.ID)
		if loadErr != nil || now.From == b.From {
			return err
		}
		b = now
	}
}

// checkFiles checks the checksums, except those of the snapshots that the replay will read.
func checkFiles(ctx context.Context, a *archive.Archive, b *archive.Backup, sealed bool) error {
	problems := slices.Clone(b.Damage)
	report := func(err error) {
		if err != nil {
			problems = append(problems, err)
		}
	}
	checked := map[string]bool{}
	for _, s := range b.Snapshots {
		checked[s.Name] = !sealed
	}
	for _, f := range slices.Backward(b.Files()) { // first the files that a running backup replaces soon
		if !checked[f.Name] {
			checked[f.Name] = true
			report(a.Check(ctx, b.ID, f))
		}
	}
	report(a.EachLogFile(ctx, b, b.LogStart, func(l archive.LogFile) error {
		if !checked[l.Name] {
			report(a.Check(ctx, b.ID, l.File))
		}
		return ctx.Err()
	}, report))
	return errors.Join(problems...)
}
