package transfer

import (
	"slices"
	"testing"
)

func TestDefinitionsWithoutTheMarkOfSecrets(t *testing.T) {
	got := ParseDefinitions(`definition "setting" "timeout" "9"
definition "user" "app" "on"
`)
	if want := []Definition{{"setting", "timeout", "9", false}, {"user", "app", "on", true}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
