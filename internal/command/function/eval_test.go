package function_test

import (
	"crypto/sha1"
	"encoding/hex"
	"fmt"
	"testing"

	"github.com/skeindb/skein/internal/base/resp"
)

// Scripts of EVAL are bounded in number. The oldest give way, but not those that are in use,
// by digest or by text, nor those of SCRIPT LOAD; redis-server does so since 7.4.
func TestScriptsGiveWay(t *testing.T) {
	s, conn, l := open(t)
	do := func(args ...string) string {
		s.Feed(resp.AppendCommandStrings(nil, args...))
		return string(conn.last)
	}
	digest := func(script string) string {
		sum := sha1.Sum([]byte(script))
		return hex.EncodeToString(sum[:])
	}
	const loaded, loadedLater, byDigest, byText, unused = "return 'a'", "return 'b'", "return 'c'", "return 'd'", "return 'e'"
	do("SCRIPT", "LOAD", loaded)
	for _, script := range []string{loadedLater, byDigest, byText, unused} {
		do("EVAL", script, "0")
	}
	do("SCRIPT", "LOAD", loadedLater)
	for i := range 600 {
		do("EVAL", fmt.Sprint("return ", i), "0")
		do("EVAL", byText, "0")
		if got := do("EVALSHA", digest(byDigest), "0"); got != "$1\r\nc\r\n" {
			t.Fatalf("after %d others: %q", i+1, got)
		}
	}
	for _, tt := range []struct {
		script string
		want   string
	}{{loaded, "1"}, {loadedLater, "1"}, {byDigest, "1"}, {byText, "1"}, {unused, "0"}, {"return 0", "0"}, {"return 599", "1"}} {
		if got := do("SCRIPT", "EXISTS", digest(tt.script)); got != "*1\r\n:"+tt.want+"\r\n" {
			t.Errorf("SCRIPT EXISTS of %s: %q, want %s", tt.script, got, tt.want)
		}
	}
	// 500 of EVAL, and two that were loaded.
	if kept, _, evicted := l.Scripts(); kept != 502 || kept+int(evicted) != 605 {
		t.Errorf("%d scripts are kept, %d gave way; want 502 of 605", kept, evicted)
	}
	do("SCRIPT", "FLUSH")
	if got := do("EVALSHA", digest(byDigest), "0"); got != "-NOSCRIPT No matching script. Please use EVAL.\r\n" {
		t.Errorf("after SCRIPT FLUSH: %q", got)
	}
	if kept, bytes, _ := l.Scripts(); kept != 0 || bytes != 0 {
		t.Errorf("%d scripts of %d bytes after SCRIPT FLUSH", kept, bytes)
	}
}

// lua-enable-deprecated-api counts for the next script, also where one has run before.
func TestDeprecatedAPI(t *testing.T) {
	s, conn, l := open(t)
	has := false
	l.Deprecated = func() bool { return has }
	for _, has = range []bool{false, true, false, true} {
		for range 2 {
			s.Feed(resp.AppendCommandStrings(nil, "EVAL", "return type(rawget(_G, 'newproxy'))", "0"))
			want := "$3\r\nnil\r\n"
			if has {
				want = "$8\r\nfunction\r\n"
			}
			if got := string(conn.last); got != want {
				t.Errorf("newproxy is %q with lua-enable-deprecated-api %v", got, has)
			}
		}
	}
}

// What is counted for scripts and libraries returns to zero when they are deleted.
func TestCountedMemoryReturnsToZero(t *testing.T) {
	s, _, l := open(t)
	do := func(args ...string) { s.Feed(resp.AppendCommandStrings(nil, args...)) }
	for i := range 600 {
		do("EVAL", fmt.Sprint("return ", i), "0")
		do("SCRIPT", "LOAD", fmt.Sprint("return ", 3*i))
		do("FUNCTION", "LOAD", "REPLACE", fmt.Sprintf("#!lua name=l%d\nredis.register_function('f%[1]d', function() return %d end)", i%3, i))
	}
	do("SCRIPT", "FLUSH")
	if l.MemUsed() == 0 {
		t.Error("libraries are not counted")
	}
	for i := range 3 {
		do("FUNCTION", "DELETE", fmt.Sprint("l", i))
	}
	if n := l.MemUsed(); n != 0 {
		t.Errorf("%d bytes are still counted", n)
	}
}
