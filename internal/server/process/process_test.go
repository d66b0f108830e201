package process

import (
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/logfmt"
	"github.com/skeindb/skein/internal/testkit/testlimit"
)

func TestParseCPUs(t *testing.T) {
	for list, want := range map[string][]int{
		"0": {0}, "0-3": {0, 1, 2, 3}, "0-7:2,9": {0, 2, 4, 6, 9}, "1, 3": {1, 3},
		"": nil, "a": nil, "3-1": nil, "-1": nil, "0-3:0": nil, "0-5000": nil, "1,,2": nil,
	} {
		got, err := ParseCPUs(list)
		if (err == nil) != (want != nil) || err == nil && !slices.Equal(got, want) {
			t.Errorf("%q: %v, %v, want %v", list, got, err, want)
		}
	}
}

// Lines go to the system's log too, with its facility and level.
func TestSyslog(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log")
	system, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer system.Close()
	cfg := config.New()
	for name, value := range map[string]string{"syslog-enabled": "yes", "syslog-ident": "shop", "syslog-facility": "local3"} {
		if err := cfg.Assign(name, value); err != nil {
			t.Fatal(err)
		}
	}
	var out strings.Builder
	sink := logfmt.New(&out)
	if err := StartSyslog(cfg, sink, "unixgram", path); err != nil {
		t.Fatal(err)
	}
	sink.Logger().Warn("disk is full", slog.String("file", "dump.rdb"))
	buf := make([]byte, 1024)
	system.SetReadDeadline(time.Now().Add(testlimit.Patience))
	n, err := system.Read(buf)
	// 19 is local3, 4 a warning (RFC 3164).
	if got := string(buf[:n]); err != nil || !strings.HasPrefix(got, fmt.Sprintf("<%d>", 19*8+4)) || !strings.Contains(got, "shop[") || !strings.Contains(got, "disk is full file=dump.rdb") {
		t.Errorf("the system was sent %q, %v", got, err)
	}
	if !strings.Contains(out.String(), "# disk is full file=dump.rdb") {
		t.Errorf("the log has %q", out.String())
	}
}
