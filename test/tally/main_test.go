package main

import (
	"fmt"
	"strings"
	"testing"
)

// printing returns a command that prints an event for each word of the form action:test.
func printing(events string) (command string) {
	for word := range strings.FieldsSeq(events) {
		action, test, _ := strings.Cut(word, ":")
		command += fmt.Sprintf(`echo '{"Package":"p","Action":%q,"Test":%q,"Output":"log of %[2]s."}';`, action, test)
	}
	return command
}

func TestVerdict(t *testing.T) {
	for _, tt := range []struct {
		name, command, total, log string
		ok                        bool
	}{
		{"subtests are not counted", printing("output:A pass:A/x pass:A skip:B pass"), "1 passed, 0 failed, 1 skipped", "", true},
		{"a test fails", printing("output:A pass:A output:B/x fail:B/x fail:B fail"), "1 passed, 1 failed, 0 skipped", "log of B/x.", false},
		{"a test never ends", printing("pass:A output:B fail"), "1 passed, 1 failed, 0 skipped", "log of B.", false},
		{"a package does not compile", printing("pass:A pass fail") + "echo syntax", "1 passed, 1 failed, 0 skipped", "syntax", false},
		{"the command fails", printing("pass:A pass") + "exit 3", "1 passed, 1 failed, 0 skipped", "exit status 3", false},
		{"nothing runs", "true", "0 passed, 0 failed, 0 skipped", "", false},
	} {
		var out strings.Builder
		ok := run([]string{tt.command}, &out)
		if got := out.String(); ok != tt.ok || !strings.HasSuffix(got, "\n"+tt.total+"\n") || !strings.Contains(got, tt.log) {
			t.Errorf("%s: run = %v after:\n%s", tt.name, ok, got)
		}
	}
}
