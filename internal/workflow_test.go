package internal

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The nightly workflow divides the steps of "make nightly" among its jobs, and must leave none out.
func TestNightlyWorkflowHasAllSteps(t *testing.T) {
	steps := func(path, pattern string) []string {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		match := regexp.MustCompile(pattern).FindSubmatch(text)
		if match == nil {
			t.Fatalf("%s has no list of steps", path)
		}
		return slices.Sorted(slices.Values(strings.Fields(strings.ReplaceAll(string(match[1]), " - ", " "))))
	}
	want := steps("../Makefile", `\nNIGHTLY := (.*)`)
	if got := steps("../.github/workflows/nightly.yml", `matrix:\n +steps:.*\n((?: +- .*\n)+)`); !slices.Equal(got, want) {
		t.Errorf("the workflow runs %v, and make nightly runs %v", got, want)
	}
}
