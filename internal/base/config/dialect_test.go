package config

import (
	"strings"
	"testing"
)

func TestDialect(t *testing.T) {
	for _, tt := range []struct {
		name, program, options string
		valkey, lazy           bool
		rewritten              string // lines about the two
	}{
		{"Redis's is the default", "/opt/valkey-9/redis-server", "", false, false, ""},
		{"the name chooses, and leaves no line", "/usr/bin/valkey-server", "", true, true, ""},
		{"the directive chooses", "skein-server", "dialect valkey", true, true, "dialect valkey\n"},
		{"the directive beats the name", "valkey-server", "dialect redis", false, false, "dialect redis\n"},
		{"what is given stays", "valkey-server", "lazyfree-lazy-expire no\ndialect valkey", true, false, "lazyfree-lazy-expire no\n"},
	} {
		c := New()
		c.CalledAs(tt.program)
		if err := (Loader{}).Load(c, CommandLine{Options: tt.options}, nil); err != nil {
			t.Fatal(err)
		}
		rewritten := ""
		for line := range strings.Lines(string(c.rewritten(nil, nil))) {
			if strings.HasPrefix(line, "dialect") || strings.HasPrefix(line, "lazyfree") {
				rewritten += line
			}
		}
		if c.Valkey() != tt.valkey || c.LazyfreeLazyExpire.Get() != tt.lazy || rewritten != tt.rewritten {
			t.Errorf("%s: valkey %v, lazy %v, rewritten %q", tt.name, c.Valkey(), c.LazyfreeLazyExpire.Get(), rewritten)
		}
	}
}
