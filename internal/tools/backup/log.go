package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/tools/cmdline"
	"github.com/skeindb/skein/internal/tools/terminal"
)

func logCommand(o archive.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "log [flags] DEST [COMMAND [ARGUMENT...]]",
		Short: "Find a command in the archived changes",
		Long: `Print the last archived writes, oldest first, with their times and databases. With
COMMAND, print only the calls of that command that have all the given arguments, such as a key.
Pass a time to "skein restore --to" to get the data as it was just before that command.
The exit code is 1 if nothing is found.

The log holds what replicas receive: the effects of a script, not its EVAL.`,
		Example: `  skein backup log /var/backups/skein FLUSHALL
  skein backup log /var/backups/skein FLUSHDB | grep 'in database 2$'
  skein backup log /var/backups/skein DEL user:17`,
		Args: cmdline.Args(1, -1),
	}
	last := cmd.Flags().Uint("last", 20, "print at most this `number` of commands")
	return reading(cmd, o, func(ctx context.Context, a *archive.Archive, c archive.Contents, words []string, out *terminal.Progress) error {
		var lines []string // each begins with a time of fixed width
		trim := func() {
			slices.SortStableFunc(lines, func(a, b string) int { return strings.Compare(a[:len(logTime)], b[:len(logTime)]) })
			lines = lines[uint(len(lines))-min(uint(len(lines)), *last):]
		}

		found := 0
		for _, b := range c.Backups {
			err := eachLogged(ctx, a, b, func(l logged) {
				if !matches(l.argv, words) {
					return
				}
				found++
				lines = append(lines, l.String())
				if uint(len(lines))/2 > *last {
					trim()
				}
			})
			if err != nil {
				return err
			}
		}
		trim()
		if len(lines) == 0 {
			return errors.New("no such command is in the log")
		}

		if found > len(lines) { // not in the output, which scripts read
			cmd.PrintErrf("These are the last %d of %d commands. To see all, add --last %[2]d.\n", len(lines), found)
		}
		for _, line := range lines {
			out.Linef("%s", line)
		}
		return nil
	})
}

// logged is a command in the log.
type logged struct {
	time  archive.Time
	shard int
	db    string // "" if neither the log nor a snapshot tells
	argv  [][]byte
}

// eachLogged passes on the commands in the log of a backup. It follows each shard's SELECT commands,
// beginning with the database that a snapshot has recorded.
func eachLogged(ctx context.Context, a *archive.Archive, b *archive.Backup, each func(logged)) error {
	if len(b.Logs) == 0 {
		return nil
	}
	type position struct {
		shard  int
		offset int64
	}
	recorded, selected := map[position]string{}, map[int]string{}
	for _, snap := range b.Snapshots {
		recorded[position{snap.Shard, snap.Offset}] = strconv.Itoa(snap.DB)
	}

	var s archive.Splitter
	return a.ReadLog(ctx, b, b.LogStart, archive.Forever, func(r archive.Record) error {
		if len(r.Commands) == 0 { // a failover, which may have lost the last SELECT
			delete(selected, r.Shard)
		}
		return s.Units(r, func(unit []byte, t archive.Time, offset int64) error {
			if selected[r.Shard] == "" {
				selected[r.Shard] = recorded[position{r.Shard, offset}]
			}
			return s.Commands(unit, func(argv [][]byte, _ []byte) error {
				if archive.Is(argv[0], "select") && len(argv) == 2 {
					selected[r.Shard] = string(argv[1])
				}
				each(logged{t, r.Shard, selected[r.Shard], argv})
				return nil
			})
		})
	})
}

func matches(argv [][]byte, words []string) bool {
	if len(words) == 0 {
		return !archive.IsQuiet(argv)
	}
	return archive.Is(argv[0], words[0]) && !slices.ContainsFunc(words[1:], func(word string) bool {
		return !slices.ContainsFunc(argv[1:], func(arg []byte) bool { return string(arg) == word })
	})
}

const logTime = "2006-01-02T15:04:05.000000000Z"

// A line shows this many arguments, and this many characters of each.
const shownArguments, shownCharacters = 6, 60

// String returns the command's line. Scripts read its columns, so the database comes last.
func (l logged) String() string {
	line := fmt.Sprintf("%s shard %d %s", l.time.UTC().Format(logTime), l.shard, strings.ToUpper(string(l.argv[0])))
	for i, arg := range l.argv[1:] {
		if i == shownArguments {
			line += " ..."
			break
		}
		start := fmt.Sprintf("%.*s", shownCharacters, arg)
		line += " " + strconv.Quote(start)
		if len(start) < len(arg) {
			line += "..."
		}
	}
	if !inOneDatabase(l.argv) {
		return line
	}
	return line + " in database " + cmp.Or(l.db, "unknown")
}

// inOneDatabase reports whether a command in a stream acts on the selected database.
func inOneDatabase(argv [][]byte) bool {
	others := []string{"flushall", "swapdb", "pindb", "trimslots", "cluster", "function", "multi", "exec"}
	return !archive.IsQuiet(argv) && !slices.ContainsFunc(others, func(name string) bool { return archive.Is(argv[0], name) })
}
