package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// engine runs containers with podman, which needs no daemon, with images and state in a
// folder of its own.
type engine struct {
	t   *testing.T
	dir string
}

const (
	image        = "localhost/skein:test"
	shellImage   = "localhost/skein:test-shell"
	composeImage = "localhost/skein:test-compose"
)

// The tests of containers share one engine, since making the image takes longer than they do.
func TestContainers(t *testing.T) {
	e := newEngine(t)
	for name, test := range map[string]func(*testing.T, *engine){"Image": testImage, "Compose": testComposeCommand, "Shell": testShellImage, "Chart": testChart, "SmallChart": testSmallChart,
		"ComposeFiles": testComposeFiles, "OtherCommand": testOtherCommand, "FolderOfRoot": testFolderOfRoot,
		"ImageRestore": testImageRestore, "KubernetesRoll": testKubernetesRoll, "SkeinRoll": testSkeinRoll, "RestoreJob": testRestoreJob} {
		t.Run(name, func(t *testing.T) { test(t, &engine{t, e.dir}) })
	}
}

// newEngine builds the image from deploy/Dockerfile. Its first stage begins with a golang
// image, which is made here of Debian and this machine's Go. SKEIN_IMAGES may name an archive from
// "podman save" to use instead.
func newEngine(t *testing.T) *engine {
	t.Helper()
	need(t, "podman", "runc")
	dir, err := os.MkdirTemp("", "skein-images-")
	if err != nil {
		t.Fatal(err)
	}
	e := &engine{t, dir}
	t.Cleanup(func() {
		e.podman("rm", "--all", "--force", "--time", "0")
		e.podman("rmi", "--all", "--force")
		e.podman("unmount", "--all")
		exec.Command("umount", filepath.Join(dir, "root/overlay")).Run()
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
		sweep("libpod_parent")
	})
	if archive := os.Getenv("SKEIN_IMAGES"); archive != "" {
		e.must("load", "--input", archive)
		return e
	}
	need(t, "mmdebstrap")
	base := filepath.Join(dir, "base.tar")
	run(t, "mmdebstrap", "--quiet", "--variant=minbase", "--include=ca-certificates", "bookworm", base)
	goroot := strings.TrimSpace(run(t, "go", "env", "GOROOT"))
	run(t, "tar", "--transform", "s,^"+strings.TrimPrefix(goroot, "/")+",usr/local/go,", "-C", "/", "-rf", base, strings.TrimPrefix(goroot, "/"))
	e.must("import", "--quiet", "--change", "ENV PATH=/usr/local/go/bin:/usr/bin:/bin",
		"--change", "ENV GOMODCACHE=/cache/mod", "--change", "ENV GOCACHE=/cache/build", base, "docker.io/library/golang:1.26")
	os.Remove(base)
	run(t, "go", "-C", repo, "mod", "download") // into the cache that the build mounts, so it needs no network
	run(t, "go", "-C", repo+"/scripts/licenses", "mod", "download")
	for tag, target := range map[string][]string{image: nil, shellImage: {"--target", "shell"}, composeImage: {"--target", "compose"}} {
		e.must(append(append([]string{"build", "--isolation", "chroot", "--pull=never", "--network", "host", "--format", "docker", "--layers",
			"--build-arg", "VERSION=0.0.1", "--build-arg", "SHELL_BASE=docker.io/library/golang:1.26", // which is Debian here
			"--volume", strings.TrimSpace(run(t, "go", "env", "GOMODCACHE")) + ":/cache/mod",
			"--volume", strings.TrimSpace(run(t, "go", "env", "GOCACHE")) + ":/cache/build",
			"--file", repo + "/deploy/Dockerfile", "--ignorefile", repo + "/deploy/Dockerfile.dockerignore", "--tag", tag}, target...), repo)...)
	}
	return e
}

func (e *engine) podman(args ...string) (string, error) { return e.feed("", args...) }

// feed is podman with a standard input.
func (e *engine) feed(input string, args ...string) (string, error) {
	cmd := exec.Command("podman", append([]string{"--root", e.dir + "/root", "--runroot", e.dir + "/run", "--cgroup-manager", "cgroupfs", "--runtime", "runc", "--log-level", "fatal"}, args...)...)
	cmd.Stdin = strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (e *engine) must(args ...string) string {
	e.t.Helper()
	out, err := e.podman(args...)
	if err != nil {
		e.t.Fatalf("podman %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

// limits are those that a process in a sandbox can have; podman asks for more.
var limits = []string{"--ulimit", "nofile=4096:4096", "--ulimit", "nproc=4096:4096"}

// start runs a container and waits until its node answers.
func (e *engine) start(name string, args ...string) {
	e.t.Helper()
	e.must(append(append([]string{"run", "--detach", "--name", name}, limits...), args...)...)
	e.await(name)
}

// await waits until the node in a container answers.
func (e *engine) await(name string) {
	e.t.Helper()
	for end := time.Now().Add(20 * time.Second); ; time.Sleep(100 * time.Millisecond) {
		out, err := e.podman("exec", name, "skein", "ping")
		if err == nil {
			return
		}
		if time.Now().After(end) {
			log, _ := e.podman("logs", name)
			e.t.Fatalf("%s does not answer: %s\n%s", name, out, log)
		}
	}
}

// testImage: the image as an engine runs it: who it is, its health, a stop that saves, and its memory:
// a node that is filled beyond the container's limit refuses writes and lives.
func testImage(t *testing.T, e *engine) {
	e.start("one", "--network", "none", "--memory", "128m", "--read-only", "--cap-drop", "all", "--volume", "data:/data", image)
	if out := e.must("healthcheck", "run", "one"); strings.Contains(out, "unhealthy") {
		t.Errorf("health check: %s", out)
	}
	if got := e.must("inspect", "one", "--format", "{{.Config.User}} {{.Config.StopSignal}}"); got != "999:999 15" {
		t.Errorf("user and signal: %s", got)
	}
	if _, err := e.podman("exec", "one", "sh", "-c", "true"); err == nil {
		t.Error("the image has a shell")
	}
	if got := e.must("exec", "one", "skein", "version"); !strings.Contains(got, "Skein 0.0.1") {
		t.Errorf("version: %s", got)
	}
	e.must("exec", "one", "skein", "cli", "SET", "kept", "yes")

	// 256 MB, as lines of a script.
	var script bytes.Buffer
	value := strings.Repeat("x", 4000)
	for i := range 64000 {
		fmt.Fprintf(&script, "SET key%d %s\n", i, value)
	}
	out, _ := e.feed(script.String(), "exec", "--interactive", "one", "skein", "cli", "--pipe") // fails, since commands were refused
	if !strings.Contains(out, "OOM command not allowed") {
		t.Errorf("no write was refused: %.1000s", out)
	}
	if got := e.must("exec", "one", "skein", "cli", "GET", "kept"); got != "yes" {
		t.Errorf("GET after it was filled: %q", got)
	}

	e.must("stop", "--time", "30", "one")
	if got := e.must("inspect", "one", "--format", "{{.State.ExitCode}} {{.State.OOMKilled}}"); got != "0 false" {
		t.Errorf("exit code and whether it was killed for memory: %s", got)
	}
	e.start("two", "--network", "none", "--volume", "data:/data", image)
	if got := e.must("exec", "two", "skein", "cli", "GET", "kept"); got != "yes" {
		t.Errorf("GET after a restart: %q", got)
	}
}

// testComposeCommand: commands that were written for the images of Redis and Valkey work.
func testComposeCommand(t *testing.T, e *engine) {
	for _, kind := range []string{"redis", "valkey"} {
		e.start(kind, "--network", "none", image, kind+"-server", "--appendonly", "yes")
		for name, want := range map[string]string{"appendonly": "yes", "protected-mode": "no"} {
			if got := e.must("exec", kind, kind+"-cli", "CONFIG", "GET", name); got != name+"\n"+want {
				t.Errorf("%s-server: %q, want %s", kind, got, want)
			}
		}
		e.must("rm", "--force", "--time", "0", kind)
	}
}

// testShellImage: the variant with a shell runs the server from a script, as an ordinary user.
func testShellImage(t *testing.T, e *engine) {
	e.start("shell", "--network", "none", shellImage, "sh", "-c", "exec redis-server --maxmemory 32mb")
	defer e.must("rm", "--force", "--time", "0", "shell")
	if got, want := e.must("exec", "shell", "bash", "-c", "whoami; redis-cli CONFIG GET maxmemory | tail -n 1"), "skein\n33554432"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// testImageRestore: the tools that need temporary files work in the image.
func testImageRestore(t *testing.T, e *engine) {
	e.start("tools", "--network", "none", image)
	defer e.must("rm", "--force", "--time", "0", "tools")
	for _, step := range [][2]string{{"cli SET kept yes", "OK"}, {"backup :6379 /data/backups", ""}, {"cli FLUSHALL", "OK"},
		{"inspect /data/backups", "kept"}, {"restore --yes /data/backups :6379", ""}, {"cli GET kept", "yes"}} {
		if out := e.must(strings.Fields("exec tools skein " + step[0])...); !strings.Contains(out, step[1]) {
			t.Errorf("skein %s: %s", step[0], out)
		}
	}
}
