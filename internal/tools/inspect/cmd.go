// Package inspect implements "skein inspect": it reports where the memory of a file, a backup or a
// running server goes.
//
// Both kinds of source (files.go, node.go) pass each key to a tally (tally.go, prefixes.go), whose
// size does not depend on the data. report.go prints it. One goroutine does everything.
package inspect

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/tools/cmdline"
	"github.com/skeindb/skein/internal/tools/terminal"
)

const maxTop = 10000

// Command returns "skein inspect".
func Command(remote archive.Remote) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "inspect [flags] FILE...|BACKUP|NODE",
		Short: "Report memory by key prefix, type and TTL",
		Long: `Report memory by key prefix, type and TTL, and list the largest keys.

For RDB files, append-only files and the DEST of "skein backup", the sizes are those
that the keys would have in a Skein server with default settings. For NODE, which is
HOST:PORT, they are what MEMORY USAGE replies. All primaries of a cluster are scanned.`,
		Example: `  skein inspect /var/lib/skein/dump.rdb
  skein inspect --to "1h ago" --json s3://backups/sessions
  skein inspect --match 'user:*' --depth 2 :7000`,
		Args:              cmdline.Args(1, -1),
		ValidArgsFunction: cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault),
	}
	fs := cmd.Flags()
	login := cmdline.LoginFlags(fs)
	o := archive.Options{Remote: remote}
	o.ReadFlags(fs)
	asJSON := fs.Bool("json", false, "print JSON instead of tables")
	top := fs.Int("top", 20, "list this `number` of prefixes and of keys")
	separator := fs.String("separator", ":", "the `text` that ends a part of a key's name")
	depth := fs.Int("depth", 1, "a prefix has at most this `number` of parts")
	match := fs.String("match", "", "count only keys that match this glob `pattern`")
	to := fs.String("to", "", "inspect a backup as it was just before this `time` (default: the last restorable time)")
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		var at archive.Time
		node := len(args) == 1 && isNode(args[0])
		switch {
		case *top < 1 || *top > maxTop:
			return fmt.Errorf("--top must be from 1 to %d", maxTop)
		case *depth < 1:
			return errors.New("--depth must be at least 1")
		case *separator == "":
			return errors.New("--separator is empty")
		case fs.Changed("to") && node:
			return errors.New("--to needs a backup or append-only files, not a server")
		case fs.Changed("to"):
			if at, err = archive.ParseTime(*to, time.Now()); err != nil {
				return err
			}
		}
		progress := terminal.NewProgress(cmd.ErrOrStderr())
		t := newTally(*top, *separator, *depth, progress)
		if node {
			var l client.Login
			var a cmdline.Address
			if l, a, err = login(args[0]); err == nil {
				err = t.scanServer(cmd.Context(), l, a.Addr, *match)
			}
		} else {
			err = t.readFiles(cmd.Context(), args, at, o, *match)
		}
		if progress.Done(); err != nil {
			return err
		} else if *asJSON {
			return t.report().writeJSON(cmd.OutOrStdout())
		}
		return t.report().writeTables(cmd.OutOrStdout())
	}
	return cmd
}

// isNode reports whether an argument is an address. A host name needs a port, so that a mistyped
// file name is not looked up as a host.
func isNode(arg string) bool {
	if _, err := os.Stat(arg); err == nil || strings.HasPrefix(arg, "s3://") {
		return false
	}
	return archive.IsURL(arg) || !strings.Contains(arg, "/") && (strings.Contains(arg, ":") || arg == "localhost" || net.ParseIP(arg) != nil)
}
