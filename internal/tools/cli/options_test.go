package cli

import (
	"fmt"
	"strings"
	"testing"
)

func TestParseURL(t *testing.T) {
	for url, want := range map[string]string{
		"redis://":                    "map[]",
		"redis://h":                   "map[host:h]",
		"redis://secret@h:1/2":        "map[db:2 host:h pass:secret port:1 user:]",
		"rediss://u:p%40/:@x@[::1]:1": "map[host:::1 pass:p@/:@x port:1 tls:true user:u]",
		"valkey://:p@h/?x=y":          "map[host:h pass:p user:]",
	} {
		if got, err := parseURL(url); err != nil || fmt.Sprint(got) != want {
			t.Errorf("%s: %v, %v; want %s", url, got, err, want)
		}
	}
	for _, url := range []string{"http://hunter2@h", "redis://hunter2%@h"} {
		if _, err := parseURL(url); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v; want an error without the password", url, err)
		}
	}
}
