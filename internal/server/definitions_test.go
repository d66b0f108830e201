package server

import (
	"context"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/cluster/definitions"
	"github.com/skeindb/skein/internal/testkit/testlimit"
	"github.com/skeindb/skein/internal/tools/backup"
	"github.com/skeindb/skein/internal/tools/importer"
	"github.com/skeindb/skein/internal/tools/restorer"
)

// quotaKind is a kind that the product does not have. The quota called "token" is secret.
func quotaKind() *definitions.Kind {
	var mu sync.Mutex
	quotas := map[string]string{}
	return &definitions.Kind{Name: "quota", Replicated: true,
		Scope: func(name string) definitions.Scope {
			if name == "token" {
				return definitions.Shared | definitions.Secret
			}
			return definitions.Shared
		},
		Present: func() (map[string]string, bool) {
			mu.Lock()
			defer mu.Unlock()
			return maps.Clone(quotas), true
		},
		Apply: func(name string, e definitions.Entry) (string, error) {
			mu.Lock()
			defer mu.Unlock()
			quotas[name] = e.Text
			return e.Text, nil
		}}
}

// startWithQuotas starts a cluster of one node that has quotaKind.
func startWithQuotas(t *testing.T) (addr string, do func(command string) string) {
	cfg, port := config.New(), freePort(t)
	for name, value := range map[string]string{"cluster-enabled": "yes", "dir": t.TempDir(), "bind": "127.0.0.1", "port": port,
		"cluster-port": freePort(t), "memory-reserve": "1gb", "save": "", "repl-diskless-sync-delay": "0"} {
		if err := cfg.Assign(name, value); err != nil {
			t.Fatal(err)
		}
	}
	s, err := NewIn(Env{Guest: true}, cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	s.catalog.Register(quotaKind())
	ready, ended := make(chan struct{}), make(chan error, 1)
	go func() { ended <- s.Run(context.Background(), func() { close(ready) }) }()
	select {
	case err := <-ended:
		t.Fatal(err)
	case <-ready:
		t.Cleanup(func() { s.Stop(); <-ended })
	}
	addr = "127.0.0.1:" + port
	c, err := client.Login{Dial: client.Dial}.Open(t.Context(), addr)
	if err != nil {
		t.Fatal(err)
	}
	do = func(command string) string {
		v, err := c.Ask(testlimit.Patience, strings.Fields(command)...)
		if err != nil {
			t.Fatal(command, err)
		}
		return v.Text()
	}
	do("CLUSTER ADDSLOTSRANGE 0 16383")
	return addr, do
}

// Goal: a kind needs no code in the tools, and secrets travel only if every step has --users.
func TestToolsCarryANewKind(t *testing.T) {
	origin, atOrigin := startWithQuotas(t)
	restored, atRestored := startWithQuotas(t)
	imported, atImported := startWithQuotas(t)
	for _, do := range []func(string) string{atOrigin, atRestored, atImported} {
		for end := time.Now().Add(testlimit.Patience); !strings.Contains(do("CLUSTER INFO"), "cluster_state:ok") && time.Now().Before(end); {
			time.Sleep(10 * time.Millisecond)
		}
	}
	all := []string{"quota shop 5", "setting slowlog-max-len 7", "quota token hush", "setting masterauth hush", "setting maxmemory 999999999",
		"setting protected-mode no"}
	for _, d := range all {
		atOrigin("CLUSTER DEFINITIONS SET " + d)
	}
	run := func(cmd *cobra.Command, args ...string) string {
		t.Helper()
		var out strings.Builder
		cmd.SetIn(strings.NewReader(""))
		cmd.SetOut(&out)
		cmd.SetArgs(args)
		if err := cmd.ExecuteContext(t.Context()); err != nil {
			t.Fatal(args, err, out.String())
		}
		return out.String()
	}
	hasFirst := func(do func(string) string, n int) {
		t.Helper()
		for i, d := range all {
			if got := do("CLUSTER DEFINITIONS COMPARE " + d); (got == "same") != (i < n) {
				t.Errorf("%s: %s", d, got)
			}
		}
	}
	plain, withUsers := t.TempDir(), t.TempDir()
	run(backup.Command(nil), origin, plain)
	run(backup.Command(nil), "--users", origin, withUsers)
	atRestored("SET own 1")
	run(restorer.Command(nil), "--yes", "--merge", plain, restored)
	hasFirst(atRestored, 0) // a quota, like a setting, could restrict the keys that the target has
	atRestored("DEL own")
	for _, dir := range []string{plain, withUsers} {
		if out := run(restorer.Command(nil), "--yes", dir, restored); strings.Contains(out, `"token" is left out`) != (dir == withUsers) {
			t.Errorf("only the backup with --users should have the secret:\n%s", out)
		}
		hasFirst(atRestored, 2)
	}
	run(restorer.Command(nil), "--yes", "--users", withUsers, restored)
	hasFirst(atRestored, 3)

	run(importer.Command(), "--now", "--hold=0s", origin, imported)
	hasFirst(atImported, 2)
	run(importer.Command(), "--now", "--hold=0s", "--users", origin, imported)
	hasFirst(atImported, 3)
}
