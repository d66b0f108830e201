// Package cli implements "skein cli", a replacement for redis-cli. Called as redis-cli or
// valkey-cli, the same code takes that program's defaults, messages and exit codes.
//
// Read cli.go (the command), options.go (flags), session.go (the connection), run.go (one command,
// and scripts), format.go (replies), repl.go (the prompt). Each other file is one mode, such as
// --scan or --pipe.
package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/skeindb/skein/internal/tools/cmdline"
	"github.com/skeindb/skein/internal/tools/prompt"
	"github.com/skeindb/skein/internal/tools/terminal"
)

// tool is one run of the program.
type tool struct {
	options
	*session
	in          io.Reader
	out, errOut io.Writer
	printer     printer
	failed      bool          // the last command got an error reply
	manual      prompt.Manual // nil until help or the prompt needs it
}

// Command returns "skein cli".
func Command() *cobra.Command {
	cmd := newCommand(&tool{})
	cmd.Use = "cli [flags] [command [argument ...]]"
	cmd.Long = `Send a command to a server and print the reply. Without a command, read commands
from standard input; on a terminal, with history (Ctrl-R), completion (Tab) and "help".

The flags are those of redis-cli, with two differences. The whole cluster is used:
redirects are followed, and --scan, --bigkeys, --memkeys, --hotkeys and --pipe cover
all primaries, unless you pass -c=false. And the exit code is 1 if the last reply
is an error.`
	cmd.Example = `  skein cli -p 7000
  skein cli -u redis://app:secret@10.0.0.1:6379/2 GET greeting
  skein cli -x SET logo < logo.png
  skein cli -r 10 -i 1 INFO memory
  skein cli --scan --pattern 'user:*'
  skein cli --eval script.lua key1 key2 , arg1 arg2`
	return cmd
}

// Compatible returns the command line of redis-cli or, if name begins with "valkey", of
// valkey-cli. version is what --version prints after the program's name.
func Compatible(name, version string) *cobra.Command {
	t := &tool{options: options{emulates: redisCLI}}
	if strings.HasPrefix(name, "valkey") {
		t.emulates = valkeyCLI
	}
	cmd := newCommand(t)
	cmd.Use = string(t.emulates) + " [flags] [command [argument ...]]"
	cmd.Long = fmt.Sprintf("This is Skein's client, acting as %s. Without a command it reads commands\nfrom standard input.", t.emulates)
	cmd.Example = fmt.Sprintf("  %[1]s -c -p 7000 GET greeting\n  %[1]s --cluster help", t.emulates)
	cmd.CompletionOptions.DisableDefaultCmd = true
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		for word := range strings.FieldsSeq(err.Error()) {
			if word = strings.Trim(word, `",`); strings.HasPrefix(word, "-") {
				cmd.PrintErrf("Unrecognized option or bad number of args for: '%s'\n", terminal.Escape(word))
				return cmdline.Exit(1)
			}
		}
		return err
	})
	showVersion := cmd.Flags().BoolP("version", "v", false, "print the version")
	manager := newManager(cmd.Flags())
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case *showVersion:
			_, err := fmt.Fprintln(cmd.OutOrStdout(), t.emulates, version)
			return err
		case manager.command != "":
			return manager.run(cmd, t, args)
		}
		err := run(cmd, args)
		if err == nil || errors.As(err, new(cmdline.Exit)) {
			return err
		}
		t.report(err)
		return cmdline.Exit(1)
	}
	return cmd
}

func newCommand(t *tool) *cobra.Command {
	cmd := &cobra.Command{
		Short: "Send commands to a server, like redis-cli",
		RunE: func(cmd *cobra.Command, args []string) error {
			t.in, t.out, t.errOut = cmd.InOrStdin(), cmd.OutOrStdout(), cmd.ErrOrStderr()
			if err := t.configure(cmd.Flags()); err != nil {
				return err
			}
			defer t.hangUp()
			return t.main(args)
		},
	}
	t.define(cmd.Flags())
	cmdline.FlagsFirst(cmd)
	return cmd
}

// main runs the mode that the flags select.
func (t *tool) main(args []string) error {
	switch {
	case t.latency || t.latencyHistory:
		return t.untilSignal(t.measureLatency)
	case t.rdbFile != "" || t.functionsFile != "":
		return t.untilSignal(t.saveRDB)
	case t.pipe:
		return t.runPipe()
	case t.bigKeys || t.memKeys:
		return t.untilSignal(t.findBigKeys)
	case t.hotKeys:
		return t.untilSignal(t.findHotKeys)
	case t.stat:
		return t.untilSignal(t.showStats)
	case t.scan:
		return t.listKeys()
	case t.evalFile != "" || len(args) > 0:
		return t.runArguments(args)
	case terminal.Is(t.in):
		return t.prompt()
	}
	return t.runScript()
}

// untilSignal runs a mode that has something to finish or remove after Ctrl-C.
func (t *tool) untilSignal(mode func() error) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal ends the process
	t.ctx = ctx
	return mode()
}

// report prints an error that is not a reply.
func (t *tool) report(err error) {
	text := err.Error()
	if failure, ok := errors.AsType[*dialError](err); ok && t.compatible() {
		text = fmt.Sprintf("Could not connect to %s at %s: %s", t.emulates.product(), failure.addr, reason(failure.err))
	} else if t.compatible() && errors.Is(err, io.EOF) {
		text = "Error: Server closed the connection"
	}
	fmt.Fprintln(t.errOut, terminal.Escape(text))
}

// reason returns the cause of a failed system call as C programs print it: "Connection refused".
func reason(err error) string {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		text := errno.Error()
		return strings.ToUpper(text[:1]) + text[1:]
	}
	return err.Error()
}
