package cmdline

import (
	"net"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestMistypedSubcommandIsSuggested(t *testing.T) {
	for line, suggests := range map[string]bool{"ls": true, "ls dest": true, "lsit dest": true, "ls:6379 dest": false, "lisa dest": false} {
		cmd := &cobra.Command{Use: "backup", Args: Args(2, 2), RunE: func(_ *cobra.Command, args []string) error {
			if args[0] == "lisa" { // a host that exists
				return nil
			}
			return &net.DNSError{Name: args[0]}
		}}
		cmd.AddCommand(&cobra.Command{Use: "list", Run: func(*cobra.Command, []string) {}})
		SuggestSubcommands(cmd)
		var out strings.Builder
		cmd.SetErr(&out)
		if Run(cmd, strings.Fields(line)); strings.Contains(out.String(), `did you mean "list"`) != suggests {
			t.Errorf("%s: %s", line, &out)
		}
	}
}

func TestTypoIsNotTakenForAHost(t *testing.T) {
	for line, typo := range map[string]bool{"ls": true, "lsit": true, "lst": true, "lists": true, "List": true,
		"ls --follow": false, "ls:6379": false, "list1": false, "test": false, "gist": false} {
		cmd, words := &cobra.Command{Use: "backup"}, strings.Fields(line)
		cmd.AddCommand(&cobra.Command{Use: "list", SuggestFor: []string{"ls"}})
		cmd.Flags().Bool("follow", false, "")
		cmd.ParseFlags(words)
		if err := CheckHost(cmd, words[0]); (err != nil) != typo {
			t.Errorf("%s: %v", line, err)
		}
	}
}
