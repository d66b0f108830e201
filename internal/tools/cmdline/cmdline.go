// Package cmdline runs the cobra commands of the skein binary, and defines the flags that several
// of them share.
//
// A command returns an error from RunE. Run prints it after the command's name and turns it into
// an exit code. Flags may be written with one dash or two, as with Go's package flag.
//
// Packages that the server or skeintest import must not import this one.
package cmdline

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/skeindb/skein/internal/tools/terminal"
)

// Exit is an error that ends the program with this exit code and prints nothing.
type Exit int

func (e Exit) Error() string { return "exit status " + strconv.Itoa(int(e)) }

// Keys of cobra.Command.Annotations.
const (
	failureCode = "failure-code"
	flagsFirst  = "flags-first"
)

// FailWith sets the exit code for errors of cmd other than Exit. The default is 1.
func FailWith(cmd *cobra.Command, code int) { annotate(cmd, failureCode, strconv.Itoa(code)) }

// FlagsFirst makes the first argument of cmd end its flags. That suits a command whose arguments
// are a Redis command, such as LRANGE key 0 -1.
func FlagsFirst(cmd *cobra.Command) {
	cmd.Flags().SetInterspersed(false)
	annotate(cmd, flagsFirst, "yes")
}

func annotate(cmd *cobra.Command, key, value string) {
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	cmd.Annotations[key] = value
}

// Args requires at least min and at most max arguments. A negative max means no limit.
func Args(min, max int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) < min:
			return usageError{errors.New("too few arguments")}
		case max >= 0 && len(args) > max:
			return usageError{fmt.Errorf("unexpected argument %q", args[max])}
		}
		return nil
	}
}

// Group makes cmd a command that only holds subcommands, and fails if none is named.
func Group(cmd *cobra.Command) {
	cmd.Args = cobra.ArbitraryArgs
	cmd.SuggestionsMinimumDistance = 2
	cmd.DisableFlagsInUseLine = true
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			cmd.PrintErr(cmd.UsageString())
			return Exit(1)
		}
		return noCommand(cmd, "command", args[0])
	}
}

func noCommand(cmd *cobra.Command, what, word string) error {
	message := fmt.Sprintf("no %s %q", what, word)
	if similar := cmd.SuggestionsFor(word); len(similar) > 0 {
		message += fmt.Sprintf("; did you mean %q?", similar[0])
	}
	return usageError{errors.New(message)}
}

// SuggestSubcommands is for a command whose first argument is a subcommand or a host. A word that
// CheckHost lets pass counts as a mistyped subcommand once the command has failed with it.
func SuggestSubcommands(cmd *cobra.Command) {
	cmd.SuggestionsMinimumDistance = 2
	explain := func(step func(*cobra.Command, []string) error) func(*cobra.Command, []string) error {
		return func(cmd *cobra.Command, args []string) error {
			err := step(cmd, args)
			if len(args) == 0 || strings.ContainsAny(args[0], ":.") {
				return err
			} else if lookup, ok := errors.AsType[*net.DNSError](err); ok && lookup.Name == args[0] {
				return noCommand(cmd, "command or known host", args[0])
			} else if errors.As(err, new(usageError)) && len(cmd.SuggestionsFor(args[0])) > 0 {
				return noCommand(cmd, "command", args[0])
			}
			return err
		}
	}
	cmd.Args, cmd.RunE = explain(cmd.Args), explain(cmd.RunE)
}

// usageError is a mistake on the command line.
type usageError struct{ error }

func (e usageError) Unwrap() error { return e.error }

// Run runs the command that args select and returns the exit code.
func Run(root *cobra.Command, args []string) int {
	root.SilenceErrors, root.SilenceUsage = true, true
	root.SetUsageFunc(printUsage)
	flagError := root.FlagErrorFunc()
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error { return usageError{flagError(cmd, err)} })
	root.SetArgs(normalize(root, args))
	cmd, err := root.ExecuteC()
	if err == nil {
		return 0
	}
	if code, ok := errors.AsType[Exit](err); ok {
		return int(code)
	}
	cmd.PrintErrf("%s: %s\n", cmd.CommandPath(), terminal.EscapeLines(redact(err.Error(), args)))
	if errors.As(err, new(usageError)) {
		cmd.PrintErrf("Usage: %s\nRun \"%s --help\" for details.\n", cmd.UseLine(), cmd.CommandPath())
	}
	if code, err := strconv.Atoi(cmd.Annotations[failureCode]); err == nil {
		return code
	}
	return 1
}

// normalize rewrites every known flag as --name or --name=value. Scripts rely on spellings that
// pflag does not accept: -json, -replicas=1, --a.
func normalize(cmd *cobra.Command, args []string) []string {
	if len(args) > 0 && strings.HasPrefix(args[0], cobra.ShellCompRequestCmd) {
		return args
	}
	out := []string{}
	positional := false
	for ; len(args) > 0 && args[0] != "--" && !cmd.DisableFlagParsing; args = args[1:] {
		arg := args[0]
		if len(arg) < 2 || arg[0] != '-' {
			if sub := subcommand(cmd, arg); sub != nil && !positional {
				cmd = sub
			} else if positional = true; cmd.Annotations[flagsFirst] != "" {
				break
			}
			out = append(out, arg)
			continue
		}
		name, value, hasValue := strings.Cut(strings.TrimPrefix(arg[1:], "-"), "=")
		switch f := lookup(cmd, name); {
		case f == nil && len(name) > 1 && arg[1] != '-':
			arg = "--" + name // so that the error names the whole word, not its first letter
		case f == nil:
		case hasValue:
			arg = "--" + f.Name + "=" + value
		case f.NoOptDefVal == "" && len(args) > 1:
			args = args[1:]
			arg = "--" + f.Name + "=" + args[0]
		default:
			arg = "--" + f.Name
		}
		out = append(out, arg)
	}
	return append(out, args...)
}

func subcommand(cmd *cobra.Command, name string) *cobra.Command {
	for _, sub := range cmd.Commands() {
		if sub.Name() == name || sub.HasAlias(name) {
			return sub
		}
	}
	return nil
}

// lookup finds a flag by its name or its letter.
func lookup(cmd *cobra.Command, name string) *pflag.Flag {
	cmd.InitDefaultHelpFlag() // also adds the flags that cmd inherits
	if len(name) == 1 {
		return cmd.Flags().ShorthandLookup(name)
	}
	return cmd.Flags().Lookup(name)
}
