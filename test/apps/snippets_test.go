package apps

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Each block of code in "Connect a client" is, apart from white space, a part of a program that the tests run.
func TestSnippetsOfTheGuideAreRun(t *testing.T) {
	squeeze := func(s string) string { return strings.Join(strings.Fields(s), "") }
	var programs strings.Builder
	for _, pattern := range []string{"java/src/main/java/apps/*.java", "java/src/main/resources/*", "pip/*.py", "../clients/*.go"} {
		paths, _ := filepath.Glob(pattern)
		for _, path := range paths {
			programs.WriteString(squeeze(readFile(t, path)))
		}
	}

	blocks := regexp.MustCompile("(?s)```\\w*\n(.*?)```").FindAllStringSubmatch(readFile(t, "../../docs/guides/clients.md"), -1)
	if len(blocks) == 0 {
		t.Fatal("the guide has no code")
	}
	for _, block := range blocks {
		if !strings.Contains(programs.String(), squeeze(block[1])) {
			t.Errorf("no program has this code:\n%s", block[1])
		}
	}
}
