package main

import (
	"flag"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/skeindb/skein/internal/cluster/sim"
	"github.com/skeindb/skein/internal/server"
	"github.com/skeindb/skein/internal/tools/backup"
	"github.com/skeindb/skein/internal/tools/cli"
	"github.com/skeindb/skein/internal/tools/clusteradmin"
	"github.com/skeindb/skein/internal/tools/cmdline"
	"github.com/skeindb/skein/internal/tools/devcluster"
	"github.com/skeindb/skein/internal/tools/importer"
	"github.com/skeindb/skein/internal/tools/inspect"
	"github.com/skeindb/skein/internal/tools/kube"
	"github.com/skeindb/skein/internal/tools/restorer"
	"github.com/skeindb/skein/internal/tools/s3store"
	"github.com/skeindb/skein/internal/tools/status"
)

// rootCommand returns "skein" with all its subcommands.
func rootCommand() *cobra.Command {
	root := &cobra.Command{
		Use:   "skein COMMAND",
		Short: "A Redis-compatible server and cluster, with its tools",
		Long: `Skein is a drop-in replacement for redis-server and Redis Cluster. This program
is the server and all of its tools.

Through a link named redis-server, redis-cli, redis-check-rdb or redis-check-aof
it acts as that program. The prefixes valkey- and skein- work too.`,
		Example: `  skein server --port 6379    # one server
  skein up                    # a cluster of six nodes on ports 7000-7005
  skein cli -p 7000           # type commands
  skein status :7000          # check the cluster's health`,
		Annotations: map[string]string{cmdline.ManSections: rootManSections},
	}
	cmdline.Group(root)
	version, noCommand := versionCommand(), root.RunE
	showVersion := root.Flags().BoolP("version", "v", false, "print the version")
	root.RunE = func(cmd *cobra.Command, args []string) error {
		if *showVersion {
			return version.RunE(cmd, nil)
		}
		return noCommand(cmd, args)
	}
	root.AddCommand(serverCommand(), devcluster.Command(), cli.Command(), status.Command(), status.PingCommand(),
		clusteradmin.Command(), importer.Command(), backup.Command(s3store.Open), restorer.Command(s3store.Open), inspect.Command(s3store.Open),
		kube.Command(), checkRDBCommand(), checkAOFCommand(), simCommand(), version, manCommand())
	completeNoFiles(root)
	return root
}

// rootManSections ends the page skein(1).
const rootManSections = `.SH ENVIRONMENT
.TP
.B REDISCLI_AUTH
The password with which the tools log in.
.SH FILES
.TP
.I /etc/skein/skein.conf
The configuration of the server that skein.service runs.
.TP
.I /var/lib/skein
The server's data.
.TP
.I /var/log/skein/skein.log
The server's log.
.SH SIGNALS
SIGTERM and SIGINT stop the server, which first saves if it has save points.
SIGQUIT stops it with a dump of all goroutines.
.SH SEE ALSO
.BR skein\-takeover (8)
`

// completeNoFiles keeps shells from offering file names as arguments, except for the commands that
// have their own ValidArgsFunction.
func completeNoFiles(cmd *cobra.Command) {
	if cmd.ValidArgsFunction == nil {
		cmd.ValidArgsFunction = cobra.NoFileCompletions
	}
	for _, sub := range cmd.Commands() {
		completeNoFiles(sub)
	}
}

func completeFiles(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
	return nil, cobra.ShellCompDirectiveDefault
}

// manCommand is for packagers, so the help does not list it.
func manCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "man DIRECTORY",
		Short:   "Write the manual pages into a directory",
		Example: `  skein man /usr/local/share/man/man1`,
		Hidden:  true,
		Args:    cmdline.Args(1, 1),
		RunE:    func(cmd *cobra.Command, args []string) error { return cmdline.WriteManPages(cmd.Root(), args[0]) },

		ValidArgsFunction: completeFiles,
	}
}

// serverCommand describes "skein server" for help, completions and manual pages. The server
// parses its own arguments, as redis-server does.
func serverCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "server [/path/to/redis.conf] [--directive value ...]",
		Short: "Run one server",
		Long: `Run one server. It takes the arguments of redis-server: a configuration file,
followed by directives that override it. "-" reads the configuration from
standard input. --check-system looks for harmful settings of the operating system.`,
		Example: `  skein server /etc/skein/skein.conf
  skein server --port 7000 --cluster-enabled yes`,
		ValidArgsFunction:     completeFiles,
		DisableFlagParsing:    true,
		DisableFlagsInUseLine: true,
		RunE: func(_ *cobra.Command, args []string) error {
			return cmdline.Exit(server.Main(args, os.Stdin, os.Stdout, os.Stderr))
		},
	}
}

func checkRDBCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "check-rdb [flags] FILE",
		Short: "Check an RDB file, or salvage its keys",
		Long: `Read an RDB file and report whether it is valid. The exit code is 1 if it is not.

--salvage writes the keys that can still be read into a new RDB file, and leaves FILE as
it is. The exit code is then 0 if any key was salvaged.`,
		Example: `  skein check-rdb /var/lib/skein/dump.rdb
  skein check-rdb --salvage salvaged.rdb /var/lib/skein/dump.rdb`,
		Args:              cmdline.Args(1, 1),
		ValidArgsFunction: completeFiles,
	}
	target := cmd.Flags().String("salvage", "", "write the readable keys into this new `file`")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if cmd.Flags().Changed("salvage") {
			return salvageRDB(args[0], *target)
		}
		return cmdline.Exit(checkRDB(args))
	}
	return cmd
}

func checkAOFCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "check-aof [flags] FILE",
		Short: "Check or repair an append-only file",
		Long: `Read an append-only file and report whether it is valid. FILE is a manifest or a
single file. The exit code is 1 if it is not valid.

--fix and --truncate-to-timestamp cut off the end of the file, and keep a copy of that
part beside it. Stop the server first.`,
		Example: `  skein check-aof appendonlydir/appendonly.aof.manifest
  skein check-aof --fix appendonlydir/appendonly.aof.manifest`,
		Args:              cmdline.Args(1, 1),
		ValidArgsFunction: completeFiles,
	}
	fix := cmd.Flags().Bool("fix", false, "truncate the file at the first damaged command")
	until := cmd.Flags().String("truncate-to-timestamp", "", "discard commands after this Unix `time`; needs aof-timestamp-enabled")
	cmd.MarkFlagsMutuallyExclusive("fix", "truncate-to-timestamp")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *fix {
			args = []string{"--fix", args[0]}
		} else if cmd.Flags().Changed("truncate-to-timestamp") {
			args = []string{"--truncate-to-timestamp", *until, args[0]}
		}
		return cmdline.Exit(checkAOF(args))
	}
	return cmd
}

func simCommand() *cobra.Command {
	var flags sim.Flags
	cmd := &cobra.Command{
		Use:   "sim",
		Short: "Test the cluster protocol in a deterministic simulator",
		Long: `Run the cluster protocol in virtual time, inject faults, and check its invariants
after every step. A seed always gives the same run. The exit code is 1 if a run
fails, and 2 for wrong arguments.

Faults:

` + sim.FaultHelp(),
		Example: `  skein sim --nodes 12 --seeds 1..24
  skein sim --nodes 12 --seeds 7 --trace sim.trace`,
		Args: cmdline.Args(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error { return cmdline.Exit(flags.Run(cmd.OutOrStdout())) },
	}
	fs := flag.NewFlagSet("sim", flag.ContinueOnError)
	flags.Define(fs)
	cmd.Flags().AddGoFlagSet(fs)
	cmdline.FailWith(cmd, 2)
	return cmd
}

func versionCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		Short:   "Print the version",
		Long:    `Print the version line of redis-server that Skein reports, and the release of Skein.`,
		Example: `  skein version`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := fmt.Fprintf(cmd.OutOrStdout(), "%s\nSkein %s\n", server.VersionLine(), server.Release())
			return err
		},
	}
}
