package bykey

import (
	"bytes"
	"testing"
)

func TestEveryPasswordIsHidden(t *testing.T) {
	for options, want := range map[string]string{
		"KEYS auth k":                "",
		"AUTH keys KEYS auth k":      "keys",
		"AUTH a AUTH2 user b KEYS k": "a AUTH2 user b",
	} {
		argv := bytes.Fields([]byte("MIGRATE host 1 key 0 100 " + options))
		from, to := secrets(argv)
		if got := string(bytes.Join(argv[from:to], []byte(" "))); got != want {
			t.Errorf("%s: hides %q, want %q", options, got, want)
		}
	}
}
