package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"helm.sh/helm/v3/pkg/chart/loader"
)

// A release has what its checksums say, the same bytes in two clones, its licences, and the version everywhere.
func TestRelease(t *testing.T) {
	const version = "0.0.1"
	dist := t.TempDir()
	make := func() string {
		t.Helper()
		cmd := exec.Command("scripts/release.sh")
		cmd.Dir = t.TempDir()
		run(t, "git", "clone", "--quiet", repo, cmd.Dir)
		cmd.Env = append(os.Environ(), "VERSION=v"+version, "TARGETS=linux/amd64", "DIST="+dist)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("scripts/release.sh: %v\n%s", err, out)
		}
		sums, err := os.ReadFile(dist + "/SHA256SUMS")
		if err != nil {
			t.Fatal(err)
		}
		return string(sums)
	}
	first := make()
	if again := make(); again != first {
		t.Errorf("two releases of one commit:\n%s%s", first, again)
	}
	run(t, "sh", "-c", "cd "+dist+" && sha256sum --check SHA256SUMS")
	dir := t.TempDir()
	run(t, "tar", "-C", dir, "--strip-components=1", "-xf", dist+"/skein_"+version+"_linux_amd64.tar.gz")
	if got := run(t, dir+"/skein", "version"); !strings.Contains(got, "Skein "+version+"\n") {
		t.Errorf("skein version: %s", got)
	}
	notices := run(t, "cat", dir+"/THIRD-PARTY-NOTICES")
	for line := range strings.Lines(run(t, "go", "version", "-m", dir+"/skein")) {
		if f := strings.Fields(line); f[0] == "dep" && !strings.Contains(notices, "======== "+f[1]+"/") {
			t.Errorf("the notices lack the module %s", f[1])
		}
	}
	chart, err := loader.Load(dist + "/skein-" + version + ".tgz")
	if err != nil {
		t.Fatal(err)
	}
	if chart.Metadata.Version != version || chart.AppVersion() != version || len(chart.Files) < 2 {
		t.Errorf("the chart is %s for %s, with %d files", chart.Metadata.Version, chart.AppVersion(), len(chart.Files))
	}
}
