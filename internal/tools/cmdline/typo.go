package cmdline

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// CheckHost returns an error if a word is far more likely to mean a subcommand than a host. It looks nothing up.
func CheckHost(cmd *cobra.Command, word string) error {
	for _, sub := range cmd.Commands() {
		meant := slices.Contains(sub.SuggestFor, word) || isSlip(strings.ToLower(word), sub.Name())
		cmd.Flags().Visit(func(f *pflag.Flag) { meant = meant && sub.Flag(f.Name) != nil })
		if meant {
			return fmt.Errorf("no command %q; did you mean %q? For a host of that name, write %[1]s:6379", word, sub.Name())
		}
	}
	return nil
}

// isSlip reports whether a word is name with one letter added, missing or wrong, or two swapped, after the first.
func isSlip(word, name string) bool {
	if word == "" || word[0] != name[0] || strings.ContainsAny(word, ":.0123456789") {
		return false
	}
	for word != "" && name != "" && word[0] == name[0] {
		word, name = word[1:], name[1:]
	}
	for word != "" && name != "" && word[len(word)-1] == name[len(name)-1] {
		word, name = word[:len(word)-1], name[:len(name)-1]
	}
	return len(word) <= 1 && len(name) <= 1 || len(word) == 2 && name == word[1:]+word[:1]
}
