package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/tools/client"
	"github.com/skeindb/skein/internal/tools/cmdline"
	"github.com/skeindb/skein/internal/tools/terminal"
)

// Command returns "skein backup".
func Command() *cobra.Command {
	r := &Options{}
	var o archive.Options
	cmd := &cobra.Command{
		Use:   "backup [flags] NODE DEST",
		Short: "Back up a server or a cluster",
		Long: `Save a server, or the whole cluster that NODE belongs to, as it is at one point in
time. DEST is a folder or s3://bucket/prefix. Use one DEST for each cluster.

With --follow the command keeps running and archives every change, so that
"skein restore --to" can restore any time since.`,
		Example: `  skein backup :7000 /var/backups/skein
  skein backup --follow --retain 7d :7000 s3://backups/sessions`,
		Args:              cmdline.Args(2, 2),
		ValidArgsFunction: cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault),
	}
	fs := cmd.Flags()
	login := cmdline.LoginFlags(fs)
	o.EndpointFlag(fs)
	fs.BoolVar(&r.Follow, "follow", false, "keep running and archive all changes")
	fs.BoolVar(&r.Users, "users", false, "also save the ACL users, with their password hashes")
	fs.StringArrayVar(&o.Recipients, "encrypt-to", nil, "encrypt for this age public `key`, or the keys in this file; may be repeated")
	every := fs.String("snapshot-every", "6h", "with --follow, the `period` between two snapshots")
	retain := fs.String("retain", "0", "delete what is not needed to restore this last `period`, such as 7d; 0 keeps everything")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		var errs [2]error
		r.SnapshotEvery, errs[0] = archive.ParsePeriod(*every)
		r.Retain, errs[1] = archive.ParsePeriod(*retain)
		l, loginErr := login(args[0])
		a, openErr := archive.Open(args[1], o)
		if err := cmp.Or(errs[0], errs[1], loginErr, openErr); err != nil {
			return err
		} else if r.SnapshotEvery < time.Second {
			return errors.New("--snapshot-every must be at least 1s")
		}
		ctx, stop := cmdline.Interruptible(cmd.Context())
		defer stop()
		return Run(ctx, *r, l, client.Addr(args[0]), a, cmd.OutOrStdout())
	}
	cmd.AddCommand(listCommand(), verifyCommand(), logCommand(), metricsCommand())
	return cmd
}

func size(b *archive.Backup) (bytes int64) {
	for _, f := range b.Files() {
		bytes += f.Size
	}
	return bytes
}

// reading completes a command whose first argument is an archive. It fails if a manifest cannot be read.
func reading(cmd *cobra.Command, run func(ctx context.Context, a *archive.Archive, c archive.Contents, args []string, out *terminal.Progress) error) *cobra.Command {
	var o archive.Options
	o.ReadFlags(cmd.Flags())
	cmd.ValidArgsFunction = cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		a, c, err := archive.Existing(cmd.Context(), args[0], o)
		if err != nil {
			return err
		}
		return errors.Join(append(c.Unreadable, run(cmd.Context(), a, c, args[1:], terminal.NewProgress(cmd.OutOrStdout())))...)
	}
	return cmd
}

func listCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list [flags] DEST",
		Short:   "Show the times that can be restored",
		Long:    `Show each backup in DEST with the times that it can restore, and its gaps.`,
		Example: `  skein backup list /var/backups/skein`,
		Args:    cmdline.Args(1, 1),
	}
	return reading(cmd, func(_ context.Context, _ *archive.Archive, c archive.Contents, _ []string, out *terminal.Progress) error {
		for _, b := range c.Backups {
			out.Linef("Backup %s of %s: %s, %s", b.ID, b.Source, terminal.Plural(len(b.Snapshots), "snapshot"), terminal.Size(size(b)))
			for i, r := range b.Ranges() {
				if i > 0 {
					out.Linef("  gap: %s", b.Gaps[i-1].Reason)
				}
				out.Linef("  restorable from %s to %s", r.From, r.To)
			}
		}
		for _, id := range c.Incomplete {
			out.Linef("Backup %s has no manifest: it is still being written, or was interrupted", id)
		}
		return nil
	})
}

func verifyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "verify [flags] DEST",
		Short: "Read all backups back and check them",
		Long: `Check the checksum of every file, and parse every snapshot and the whole log. Without
--identity, only the checksums of an encrypted backup are checked. The exit code is 1
if anything is damaged or missing.`,
		Example: `  skein backup verify /var/backups/skein`,
		Args:    cmdline.Args(1, 1),
	}
	return reading(cmd, func(ctx context.Context, a *archive.Archive, c archive.Contents, _ []string, out *terminal.Progress) (all error) {
		for _, b := range c.Backups {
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
		}
		return all
	})
}

func verify(ctx context.Context, a *archive.Archive, b *archive.Backup, sealed bool) error {
	failed := map[string]error{}
	for _, f := range b.Files() {
		if sealed || !strings.HasPrefix(f.Name, "shard-") {
			failed[f.Name] = a.Check(ctx, b.ID, f)
		} else {
			failed[f.Name] = a.Read(ctx, b.ID, f, func(r io.Reader) error { return survey(r, &archive.Snapshot{Keys: map[int]int64{}}) })
		}
	}
	b, err := a.Load(ctx, b.ID) // a running backup may have replaced files meanwhile
	if err != nil {
		return err
	}
	for _, f := range b.Files() {
		err = errors.Join(err, failed[f.Name])
	}
	for _, r := range b.Ranges() {
		_, first := b.Views(r.From)
		_, last := b.Views(r.To)
		err = cmp.Or(err, first, last)
	}
	if err != nil || sealed || len(b.Logs) == 0 {
		return err
	}
	var s archive.Splitter
	return a.ReadLog(ctx, b, b.Logs[0].Start, func(r archive.Record) error {
		return s.Units(r, func([]byte, archive.Time, int64) error { return nil })
	})
}

func logCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "log [flags] DEST [COMMAND [ARGUMENT...]]",
		Short: "Find a command in the archived changes",
		Long: `Print the last archived writes, oldest first, with their times. With COMMAND, print only
those with this name that have all the given arguments, such as a key. Pass a time to
"skein restore --to" to get the data as it was just before that command. The exit code
is 1 if nothing is found.

The log holds what replicas receive: the effects of a script, not its EVAL.`,
		Example: `  skein backup log /var/backups/skein FLUSHALL
  skein backup log /var/backups/skein DEL user:17`,
		Args: cmdline.Args(1, -1),
	}
	last := cmd.Flags().Uint("last", 20, "print at most this `number` of commands")
	return reading(cmd, func(ctx context.Context, a *archive.Archive, c archive.Contents, words []string, out *terminal.Progress) error {
		var lines []string // each begins with a time of fixed width
		trim := func() {
			slices.SortStableFunc(lines, func(a, b string) int { return strings.Compare(a[:len(logTime)], b[:len(logTime)]) })
			lines = lines[uint(len(lines))-min(uint(len(lines)), *last):]
		}
		var s archive.Splitter
		for _, b := range c.Backups {
			if len(b.Logs) == 0 {
				continue
			}
			err := a.ReadLog(ctx, b, b.Logs[0].Start, func(r archive.Record) error {
				return s.Units(r, func(unit []byte, t archive.Time, _ int64) error {
					return s.Commands(unit, func(argv [][]byte, _ []byte) error {
						if matches(argv, words) {
							if lines = append(lines, describe(t, r.Shard, argv)); uint(len(lines))/2 > *last {
								trim()
							}
						}
						return nil
					})
				})
			})
			if err != nil {
				return err
			}
		}
		if trim(); len(lines) == 0 {
			return errors.New("no such command is in the log")
		}
		for _, line := range lines {
			out.Linef("%s", line)
		}
		return nil
	})
}

const logTime = "2006-01-02T15:04:05.000000000Z"

func matches(argv [][]byte, words []string) bool {
	if len(words) == 0 {
		return !archive.IsQuiet(argv)
	}
	return archive.Is(argv[0], words[0]) && !slices.ContainsFunc(words[1:], func(word string) bool {
		return !slices.ContainsFunc(argv[1:], func(arg []byte) bool { return string(arg) == word })
	})
}

func describe(t archive.Time, shard int, argv [][]byte) string {
	line := fmt.Sprintf("%s shard %d %s", time.Unix(0, int64(t)).UTC().Format(logTime), shard, strings.ToUpper(string(argv[0])))
	for i, arg := range argv[1:] {
		if i == 6 {
			return line + " ..."
		}
		line += fmt.Sprintf(" %.60q", arg)
	}
	return line
}
