package server

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/skeindb/skein/internal/testkit/testlimit"
	"github.com/skeindb/skein/internal/tools/cmdline"
	"github.com/skeindb/skein/internal/tools/status"
)

// A lock that is never released shows in the log, in "skein ping" without a password, and in "skein status".
// All three recover when it is released.
func TestStuckLockIsReported(t *testing.T) {
	s := startNode(t, "cluster-enabled", "no", "stuck-lock-threshold", "200", "requirepass", "secret")
	addr := fmt.Sprint("127.0.0.1:", s.Config.Port.Get())
	becomes := func(tool func() *cobra.Command, code int, text string, args ...string) {
		t.Helper()
		for end := time.Now().Add(testlimit.Patience); ; time.Sleep(20 * time.Millisecond) {
			var out bytes.Buffer
			cmd := tool()
			cmd.SetOut(&out)
			cmd.SetErr(&out)
			if got := cmdline.Run(cmd, append(args, addr)); got == code && strings.Contains(out.String(), text) {
				return
			} else if time.Now().After(end) {
				t.Fatalf("skein %s: exit code %d, %q; want %d and %q", cmd.Name(), got, &out, code, text)
			}
		}
	}
	func() {
		s.store.Lock(1031)
		defer s.store.Unlock(1031)
		becomes(status.PingCommand, 1, "STUCK")
		becomes(status.Command, 2, "a lock has been held for longer", "-a", "secret")
	}()
	becomes(status.PingCommand, 0, "NOAUTH")
	becomes(status.Command, 0, "", "-a", "secret")
}

func TestFullNodeWithoutAPasswordTellsOfAStuckLock(t *testing.T) {
	s := startNode(t, "cluster-enabled", "no", "stuck-lock-threshold", "200", "maxclients", "1")
	addr := fmt.Sprint("127.0.0.1:", s.Config.Port.Get())
	inside, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer inside.Close()
	awaitPing := func(code int, text string) {
		t.Helper()
		for end := time.Now().Add(testlimit.Patience); ; time.Sleep(20 * time.Millisecond) {
			var out bytes.Buffer
			cmd := status.PingCommand()
			cmd.SetOut(&out)
			cmd.SetErr(&out)
			if got := cmdline.Run(cmd, []string{addr}); got == code && strings.Contains(out.String(), text) {
				return
			} else if time.Now().After(end) {
				t.Fatalf("skein ping: exit code %d, %q; want %d and %q", got, &out, code, text)
			}
		}
	}
	awaitPing(0, "max number of clients")
	s.store.Lock(1031)
	defer s.store.Unlock(1031)
	awaitPing(1, "STUCK")
}

// A slow command is a way to hold a lock in a server of its own, which has a log.
func TestStuckLockIsLogged(t *testing.T) {
	k := talkTo(t, "--stuck-lock-threshold", "100")
	k.ok("DEBUG SLEEP 1")
	waitFor(t, k.log, `(?s)held for longer than stuck-lock-threshold.*slot \d+.*has been released`)
}

// A panic in a handler ends the process, also in a transaction and behind pcall, and the log names the command.
func TestPanicInACommandEndsTheProcess(t *testing.T) {
	for _, request := range []string{"DEBUG PANIC", "MULTI\r\nDEBUG PANIC\r\nEXEC", `EVAL "return pcall(redis.pcall, 'debug', 'panic')" 0`} {
		k := talkTo(t, "--log-format", "logfmt")
		k.ok("DEBUG SET-DISABLE-DENY-SCRIPTS 1")
		k.send(request)
		waitFor(t, k.log, `(?s)Please report it.* command=DEBUG .*panic: command DEBUG.*admin\.\(\*admin\)\.crash`)
		if log, _ := os.ReadFile(k.log); bytes.Count(log, []byte("Please report it")) != 1 {
			t.Errorf("%q: want one report in the log:\n%s", request, log)
		}
	}
}
