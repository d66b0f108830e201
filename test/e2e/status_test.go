package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/skeindb/skein/test/proc"
)

// "skein status" reports a primary that refuses writes, and the command that it recommends helps.
func TestStatusReportsRefusedWrites(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		code  string
		cause func(*testing.T, *proc.Node) (repair func())
	}{
		{"MISCONF", func(t *testing.T, n *proc.Node) func() {
			if err := os.MkdirAll(n.Path("dump.rdb/in-the-way"), 0o755); err != nil {
				t.Fatal(err)
			}
			n.Must("CONFIG", "SET", "save", "3600 1000000", "stop-writes-on-bgsave-error", "yes")
			n.Must("BGSAVE")
			return func() { os.RemoveAll(n.Path("dump.rdb")) }
		}},
		{"OOM", func(_ *testing.T, n *proc.Node) func() {
			n.Must("SETRANGE", "big", 8<<20, "x")
			n.Must("CONFIG", "SET", "maxmemory", "4mb")
			return func() {}
		}},
		{"NOREPLICAS", func(_ *testing.T, n *proc.Node) func() {
			n.Must("CONFIG", "SET", "min-replicas-to-write", 1)
			return func() {}
		}},
	} {
		t.Run(tt.code, func(t *testing.T) {
			n := proc.StartNode(t, proc.Skein(t))
			repair := tt.cause(t, n)
			status := func(wantExit int, wantText string) (out string) {
				t.Helper()
				proc.Wait(t, proc.Patience, "status says "+wantText, func() string {
					cmd := exec.Command(proc.Binary(t), "status", n.Addr())
					text, err := cmd.CombinedOutput()
					if out = string(text); err != nil && !errors.As(err, new(*exec.ExitError)) || cmd.ProcessState.ExitCode() != wantExit || !strings.Contains(out, wantText) {
						return fmt.Sprint(err, "\n", out)
					}
					return ""
				})
				return out
			}
			out := status(2, n.Addr()+" refuses writes with "+tt.code)
			_, advice, _ := strings.Cut(out, "run: skein ")
			advice, _, _ = strings.Cut(advice, "\n")
			repair()
			if out, err := proc.Run(t, proc.ToolPatience, "", proc.Binary(t), strings.Fields(advice)...); err != nil {
				t.Fatalf("skein %s: %v\n%s", advice, err, out)
			}
			n.WaitSet("k", "v")
			status(0, "Healthy")
		})
	}
}
