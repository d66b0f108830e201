package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/skeindb/skein/internal/testkit/testdocs"
	"github.com/skeindb/skein/internal/tools/cmdline"
)

const docsPackage = "./cmd/skein"

const toolsIntro = `# Tools

The program ` + "`skein`" + ` is the server and all its tools. This page has the text of ` + "`--help`" + ` for each of them, so that you can search all flags at once.
[The command-line client](cli.md), [import](import.md) and [backups](backup.md) have pages that explain more.
`

const loginIntro = `
## Login flags

The tools that connect to a server share these flags. They also take [a URL with the login](cli.md#addresses-in-all-tools) in place of an address.

`

const flagsHeader = "| Flag | Description |\n|---|---|\n"

// TestDocsAgree compares docs/reference/tools.md with the help of the tools; -update writes it.
func TestDocsAgree(t *testing.T) {
	loginFlags := pflag.NewFlagSet("login", pflag.ContinueOnError)
	loginFlags.SortFlags = false
	cmdline.LoginFlags(loginFlags)
	login := flagRows(loginFlags)

	var contents, sections strings.Builder
	root := rootCommand()
	walk(root, func(cmd *cobra.Command) {
		if cmd != root && cmd.IsAvailableCommand() {
			fmt.Fprintf(&contents, "| %s | %s |\n", toolLink(cmd), testdocs.Cell(cmd.Short))
			sections.WriteString(toolSection(cmd, login))
		}
	})

	page := toolsIntro + testdocs.Notice(docsPackage) + "\n| Tool | Purpose |\n|---|---|\n" + contents.String() +
		loginIntro + flagsHeader + strings.Join(login, "") + sections.String()
	testdocs.Compare(t, docsPackage, "../../docs/reference/tools.md", page)
}

func toolLink(cmd *cobra.Command) string {
	return fmt.Sprintf("[`%s`](#%s)", cmd.CommandPath(), strings.ReplaceAll(cmd.CommandPath(), " ", "-"))
}

// toolSection describes one tool. If the tool has all the rows of login, a link replaces them.
func toolSection(cmd *cobra.Command, login []string) string {
	var b strings.Builder
	level := strings.Repeat("#", len(strings.Fields(cmd.CommandPath())))
	fmt.Fprintf(&b, "\n%s %s\n\n```\n%s\n```\n", level, cmd.CommandPath(), cmd.UseLine())
	for paragraph := range strings.SplitSeq(strings.TrimRight(cmp.Or(cmd.Long, cmd.Short+"."), "\n"), "\n\n") {
		if strings.Contains("\n"+paragraph, "\n ") { // a table or commands
			fmt.Fprintf(&b, "\n```\n%s\n```\n", paragraph)
		} else {
			fmt.Fprintf(&b, "\n%s\n", testdocs.Cell(paragraph))
		}
	}
	if cmd.HasExample() {
		fmt.Fprintf(&b, "\n```\n%s\n```\n", strings.ReplaceAll("\n"+cmd.Example, "\n  ", "\n")[1:])
	}

	rows := flagRows(cmd.LocalFlags())
	own := slices.DeleteFunc(slices.Clone(rows), func(row string) bool { return slices.Contains(login, row) })
	hasLogin := len(rows)-len(own) == len(login)
	if hasLogin {
		rows = own
	}
	if len(rows) > 0 {
		b.WriteString("\n" + flagsHeader + strings.Join(rows, ""))
	}

	switch {
	case hasLogin:
		b.WriteString("\nIt takes the [login flags](#login-flags).\n")
	case cmd.InheritedFlags().HasAvailableFlags():
		fmt.Fprintf(&b, "\nIt takes the flags of %s.\n", toolLink(cmd.Parent()))
	}
	return b.String()
}

// flagRows returns a row of a table for each flag that the help shows.
func flagRows(flags *pflag.FlagSet) (rows []string) {
	flags.VisitAll(func(f *pflag.Flag) {
		if !f.Hidden && f.Name != "help" {
			names, value, usage := cmdline.DescribeFlag(f)
			syntax := strings.ReplaceAll(strings.TrimSpace(names+" "+value), "|", `\|`)
			rows = append(rows, fmt.Sprintf("| `%s` | %s |\n", syntax, testdocs.Cell(usage)))
		}
	})
	return rows
}
