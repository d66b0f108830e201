//go:build !race

// With the race detector, the data set is on Go's heap too, and hides what scripts hold.

package server

import (
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/testkit/testlimit"
)

// What a script has used is freed when it has ended, and what a library keeps is counted.
func TestMemoryOfFinishedScripts(t *testing.T) {
	k := talkTo(t)
	megabytes := func(field string, low, high int) {
		t.Helper()
		for end := time.Now().Add(testlimit.Patience); ; time.Sleep(50 * time.Millisecond) {
			k.ok("MEMORY PURGE")
			n, _ := strconv.Atoi(regexp.MustCompile(field + `:(\d+)`).FindStringSubmatch(k.raw(t, "INFO", "memory"))[1])
			if n>>20 >= low && n>>20 <= high {
				return
			} else if time.Now().After(end) {
				t.Fatalf("%s is %d MB, want %d to %d", field, n>>20, low, high)
			}
		}
	}
	user := k.another()
	user.raw(t, "EVAL", "local s = ARGV[1] .. '!' s:find('!$') return redis.call('echo', s):len()", "0", strings.Repeat("x", 30<<20))
	user.c.Close()
	megabytes("mem_go_heap", 0, 20)
	k.raw(t, "FUNCTION", "LOAD", "#!lua name=l\nlocal kept redis.register_function('keep', function() kept = string.rep('x', 3e7) return 1 end)")
	k.is("FCALL keep 0", ":1")
	megabytes("used_memory", 28, 40)
	k.ok("FUNCTION FLUSH")
	megabytes("used_memory", 0, 10)
	megabytes("mem_go_heap", 0, 20)
}
