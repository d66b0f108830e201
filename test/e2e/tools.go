package e2e

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/skeindb/skein/test/proc"
)

// Findings returns the findings that "skein status" reports about a node and its cluster, with
// their advice. The events below them may repeat a finding's words, so they are left out.
func Findings(t *testing.T, seed *proc.Node) string {
	t.Helper()
	out, _ := proc.Run(t, proc.Patience, "", proc.Binary(t), "status", seed.Addr())
	out, _, _ = strings.Cut(out, "\n\n")
	return out
}

// AwaitFinding waits until "skein status" reports a finding, and returns all findings.
func AwaitFinding(t *testing.T, seed *proc.Node, text string) (report string) {
	t.Helper()
	proc.Wait(t, proc.Patience, "the finding "+text, func() string {
		report = Findings(t, seed)
		if !strings.Contains(report, text) {
			return "status says:\n" + report
		}
		return ""
	})
	return report
}

// AwaitNoFinding waits until "skein status" no longer reports a finding.
func AwaitNoFinding(t *testing.T, seed *proc.Node, text string) {
	t.Helper()
	proc.Wait(t, proc.Patience, "the end of the finding "+text, func() string {
		if report := Findings(t, seed); strings.Contains(report, text) {
			return report
		}
		return ""
	})
}

// ResolveFinding waits for a finding, runs its command, and waits until the finding is gone.
func ResolveFinding(t *testing.T, seed *proc.Node, text string, placeholders ...string) {
	t.Helper()
	FollowAdvice(t, AwaitFinding(t, seed, text), text, placeholders...)
	AwaitNoFinding(t, seed, text)
}

func MustClusterTool(t *testing.T, args ...string) {
	t.Helper()
	if out, err := proc.Run(t, proc.ToolPatience, "", proc.Skein(t).Path, append([]string{"cluster", "--yes"}, args...)...); err != nil {
		t.Fatalf("skein cluster %v: %v\n%s", args, err, out)
	}
}

// SkeinCluster runs "skein cluster" once, and checks whether it fails and what it prints.
func SkeinCluster(t *testing.T, fails bool, want string, args ...string) string {
	t.Helper()
	out, err := proc.Run(t, proc.ToolPatience, "yes\n", proc.Binary(t), append([]string{"cluster"}, args...)...)
	if fails != (err != nil) || !strings.Contains(out, want) {
		t.Fatalf("skein cluster %v: %v, want failure %v and %q\n%s", args, err, fails, want, out)
	}
	return out
}

// AwaitSkein repeats a skein command until it exits with the given code and prints want. It
// returns the output.
func AwaitSkein(t *testing.T, exit int, want string, args ...string) (out string) {
	t.Helper()
	proc.Wait(t, proc.Patience, fmt.Sprintf("skein %v exits with %d and says %q", args, exit, want), func() string {
		cmd := exec.Command(proc.Binary(t), args...)
		text, err := cmd.CombinedOutput()
		out = string(text)
		if cmd.ProcessState.ExitCode() != exit || !strings.Contains(out, want) {
			return fmt.Sprint(err, "\n", out)
		}
		return ""
	})
	return out
}

// FollowAdvice runs the command that a report gives for the finding that contains text, after
// replacing the placeholders, which are given in pairs.
func FollowAdvice(t *testing.T, report, text string, placeholders ...string) {
	t.Helper()
	_, rest, _ := strings.Cut(report, text)
	_, rest, _ = strings.Cut(rest, "→")
	line, _, _ := strings.Cut(rest, "\n")
	_, command, ok := strings.Cut(line, "run: skein ")
	if !ok {
		t.Fatalf("no command for %q in\n%s", text, report)
	}
	for one := range strings.SplitSeq(strings.NewReplacer(placeholders...).Replace(command), " && skein ") {
		runAdvice(t, one)
	}
}

func runAdvice(t *testing.T, command string) {
	t.Helper()
	proc.Wait(t, proc.Patience, "skein "+command, func() string {
		out, err := proc.Run(t, proc.ToolPatience, "yes\n", proc.Binary(t), strings.Fields(command)...)
		if err == nil {
			return ""
		}
		// With safe writes, a node compares its data with its shard's before it accepts a
		// takeover, and tells the operator how long that takes.
		if !strings.Contains(out, "Try again in") {
			t.Fatalf("skein %s: %v\n%s", command, err, out)
		}
		return out
	})
}
