package server

import (
	"log/slog"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/clock"
	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/command/upkeep"
	"github.com/skeindb/skein/internal/testkit/testlimit"
)

// Method: the writers of the key's slot are held to a share of run time, and a day passes while the target is paused.
func TestMigrateIsNotSlowedForTheTimeThatItWaits(t *testing.T) {
	for _, input := range []string{"MIGRATE", "MULTI; MIGRATE; EXEC"} {
		t.Run(input, func(t *testing.T) {
			t.Parallel()
			clk, target := new(clock.Clock), talkTo(t)
			s, source := startWithClock(t, clk)
			ask := func(command string) string {
				v, err := source.Ask(testlimit.Patience, strings.Fields(command)...)
				if err != nil {
					t.Error(command, err)
				}
				return v.Text()
			}
			ask("SET k v")
			var all upkeep.Slots
			for i := range all {
				all[i] = ^uint64(0)
			}
			s.engine.Brake.Limit(&all, 10_000)
			target.ok("CLIENT PAUSE 600000 WRITE")

			ended := make(chan struct{})
			go func() {
				defer close(ended)
				migrate := "MIGRATE 127.0.0.1 " + target.port + " k 0 " + strconv.FormatInt(testlimit.Patience.Milliseconds(), 10)
				for command := range strings.SplitSeq(strings.Replace(input, "MIGRATE", migrate, 1), "; ") {
					ask(command)
				}
			}()
			target.becomes("INFO clients", "blocked_clients:1")
			clk.Move(24 * time.Hour)
			target.ok("CLIENT UNPAUSE")
			<-ended

			target.is("GET k", "v")
			if info := ask("INFO replication"); !strings.Contains(info, "repl_write_limit_waits:0\r") {
				t.Errorf("the client was slowed:\n%s", info)
			}
		})
	}
}

// startWithClock runs a standalone server whose keys and clients go by a clock, and connects to it.
func startWithClock(t *testing.T, clk *clock.Clock) (*Server, *client.Conn) {
	cfg, port := config.New(), freePort(t)
	for name, value := range map[string]string{"dir": t.TempDir(), "bind": "127.0.0.1", "port": port, "save": "", "appendonly": "yes", "memory-reserve": "1gb"} {
		if err := cfg.Assign(name, value); err != nil {
			t.Fatal(err)
		}
	}
	s, err := NewIn(Env{Guest: true, Clock: clk, Nodes: new(clock.Clock)}, cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	runUntilCleanup(t, s)

	c, err := client.Login{Dial: client.Dial}.Open(t.Context(), net.JoinHostPort("127.0.0.1", port))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return s, c
}
