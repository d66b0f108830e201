package prompt

import (
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/resp"
)

// The syntax that Tab shows is that of COMMAND DOCS.
func TestArguments(t *testing.T) {
	r := resp.NewReader(strings.NewReader("*5\r\n" +
		"*4\r\n$4\r\nname\r\n$3\r\nkey\r\n$4\r\ntype\r\n$3\r\nkey\r\n" +
		"*8\r\n$4\r\nname\r\n$9\r\ncondition\r\n$4\r\ntype\r\n$5\r\noneof\r\n$5\r\nflags\r\n*1\r\n+optional\r\n$9\r\narguments\r\n*2\r\n" +
		"*6\r\n$4\r\nname\r\n$2\r\nnx\r\n$4\r\ntype\r\n$10\r\npure-token\r\n$5\r\ntoken\r\n$2\r\nNX\r\n" +
		"*6\r\n$4\r\nname\r\n$2\r\nxx\r\n$4\r\ntype\r\n$10\r\npure-token\r\n$5\r\ntoken\r\n$2\r\nXX\r\n" +
		"*8\r\n$4\r\nname\r\n$7\r\nseconds\r\n$4\r\ntype\r\n$7\r\ninteger\r\n$5\r\ntoken\r\n$2\r\nEX\r\n$5\r\nflags\r\n*1\r\n+optional\r\n" +
		"*6\r\n$4\r\nname\r\n$4\r\ndata\r\n$4\r\ntype\r\n$5\r\nblock\r\n$9\r\narguments\r\n*2\r\n" +
		"*4\r\n$4\r\nname\r\n$5\r\nfield\r\n$4\r\ntype\r\n$6\r\nstring\r\n*4\r\n$4\r\nname\r\n$5\r\nvalue\r\n$4\r\ntype\r\n$6\r\nstring\r\n" +
		"*6\r\n$4\r\nname\r\n$6\r\nmember\r\n$4\r\ntype\r\n$6\r\nstring\r\n$5\r\nflags\r\n*1\r\n+multiple\r\n"))
	v, err := r.Next()
	if err != nil {
		t.Fatal(err)
	}
	if got, want := arguments(v.Elems, " "), "key [NX | XX] [EX seconds] field value member [member ...]"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestComplete(t *testing.T) {
	m := Manual{{name: "config", group: "server"}, {name: "config get", group: "server"}, {name: "set", group: "string", syntax: "key value [NX | XX] [EX seconds]"}}
	for line, want := range map[string]string{
		"con":       "config connect",
		"SE":        "SET",
		"CONFIG ":   "GET",
		"set k v n": "nx",
		"help @s":   "@server @string",
		"nosuch ":   "",
	} {
		if got := strings.Join(m.Complete(line, "connect"), " "); got != want {
			t.Errorf("%q: %q, want %q", line, got, want)
		}
	}
}
