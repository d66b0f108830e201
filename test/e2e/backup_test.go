package e2e

import (
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/skeindb/skein/test/proc"
)

// A continuous backup of a cluster of Redis or Valkey is restored into Skein, and into that server.
func TestBackupOfOtherServers(t *testing.T) {
	proc.Long(t)
	t.Parallel()
	for _, kind := range proc.Reals {
		t.Run(kind.Name, func(t *testing.T) {
			p, dir := kind.Program(t), t.TempDir()
			c := proc.StartClusterOf(t, []proc.Program{p, p, p}, 0, "--repl-diskless-sync-delay", "0")
			skein := func(args ...string) string {
				t.Helper()
				out, err := proc.Run(t, proc.Patience, "", proc.Binary(t), args...)
				if err != nil {
					t.Fatalf("%v: %v\n%s", args, err, out)
				}
				return out
			}
			write := func(commands string) { c.Nodes[0].CLIInput(commands, "-c") }
			write("SET a 1 EX 9000\nRPUSH b x\nHSET c f v\nSET d old\n")
			follow := exec.CommandContext(t.Context(), proc.Binary(t), "backup", "--follow", c.Nodes[0].Addr(), dir)
			if err := proc.Start(follow); err != nil {
				t.Fatal(err)
			}
			proc.Wait(t, proc.Patience, "the backup", func() string {
				if out := skein("backup", "metrics", dir); strings.Contains(out, "_age_seconds +Inf") {
					return out
				}
				return ""
			})
			write("INCR a\nRPUSH b y\nDEL c\n")
			follow.Process.Signal(syscall.SIGTERM)
			if err := follow.Wait(); err != nil {
				t.Fatal(err)
			}
			for _, target := range []*proc.Node{proc.StartNode(t, proc.Skein(t)), proc.StartNode(t, p)} {
				skein("restore", "--yes", dir, target.Addr())
				if got := strings.Fields(target.CLIInput("GET a\nPERSIST a\nLRANGE b 0 -1\nGET d\nDBSIZE\n")); strings.Join(got, " ") != "2 1 x y old 3" {
					t.Errorf("%s has %q", target, got)
				}
			}
			for _, where := range []string{dir, c.Nodes[1].Addr()} {
				if out := skein("inspect", where); !strings.HasPrefix(out, "3 keys in ") {
					t.Errorf("inspect %s:\n%s", where, out)
				}
			}
		})
	}
}
