package server

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// Goal: tools that read redis-server's INFO find every field, in the same section and order,
// although many packages contribute. The file holds the names that 7.0.15 prints.
func TestInfoHasTheFieldsOfRedis(t *testing.T) {
	golden, err := os.ReadFile("testdata/info-7.0.15.txt")
	if err != nil {
		t.Fatal(err)
	}
	p := start(t, serverCommand)
	p.expect(t, "DBSIZE ~> :0")
	var got []string
	for line := range strings.SplitSeq(p.raw(t, "INFO", "everything"), "\r\n") {
		name, _, _ := strings.Cut(line, ":")
		got = append(got, name)
	}
	for want := range strings.SplitSeq(string(golden), "\n") {
		if want == "" {
			continue
		}
		at := slices.Index(got, want)
		if at < 0 {
			t.Fatalf("INFO lacks %q, or has it too early", want)
		}
		got = got[at+1:]
	}
}

// Goal: INFO reports what the server does, not what it was asked to do or what Redis would do.
func TestInfoIsTrue(t *testing.T) {
	start(t, serverCommand, "--hz", "100").expect(t, `
		INFO server => multiplexing_api:(epoll|kqueue) .* hz:10 configured_hz:100\b
		INFO cpu => used_cpu_sys_main_thread:0.000000 used_cpu_user_main_thread:0.000000 used_active_time_main_thread:0.000000`)
}
