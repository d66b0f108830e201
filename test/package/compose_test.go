package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// service has the keys of a compose file that testdata/compose.yaml uses.
type service struct {
	Image, User string
	Command     any // a string or a list
	Environment map[string]string
	Volumes     []string
	CapDrop     []string `json:"cap_drop"`
	Healthcheck struct{ Test string }
}

// runArgs returns the arguments of "podman run" for a service whose compose file is in dir.
func (s service) runArgs(dir string) []string {
	unescape := strings.NewReplacer("$$", "$").Replace
	args := []string{"--network", "none", "--health-cmd", unescape(s.Healthcheck.Test), "--user", s.User}
	for name, value := range s.Environment {
		args = append(args, "--env", name+"="+value)
	}
	for _, volume := range s.Volumes {
		args = append(args, "--volume", strings.Replace(volume, "./", dir+"/", 1))
	}
	for _, capability := range s.CapDrop {
		args = append(args, "--cap-drop", capability)
	}

	args = append(args, s.Image)
	switch command := s.Command.(type) {
	case string:
		args = append(args, strings.Fields(command)...)
	case []any:
		for _, word := range command {
			args = append(args, unescape(word.(string)))
		}
	}
	return args
}

// testComposeFiles: each service of testdata/compose.yaml passes its health check, runs as the user
// that the Redis image would choose, and keeps its data over a stop.
func testComposeFiles(t *testing.T, e *engine) {
	text, err := os.ReadFile("testdata/compose.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var file struct{ Services map[string]service }
	if err := yaml.Unmarshal(text, &file); err != nil {
		t.Fatal(err)
	}

	dir := t.TempDir()
	for _, folder := range []string{"host-folder", "files-of-root/appendonlydir", "shell-command", "config-file", "no-capabilities"} {
		if err := os.MkdirAll(filepath.Join(dir, folder), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "store.conf"), []byte("maxmemory 64mb\n"), 0o644); err != nil {
		t.Fatal(err)
	}

	for name, user := range map[string]string{"host-folder": "999", "files-of-root": "999", "config-file": "999", "named-user": "999",
		"shell-command": "0", "no-capabilities": "0", "no-capabilities-named": "0", "other-user": "1000"} {
		t.Run(name, func(t *testing.T) {
			e := &engine{t, e.dir}
			defer e.podman("rm", "--force", "--time", "0", name)
			e.start(name, file.Services[name].runArgs(dir)...)
			e.must("healthcheck", "run", name)

			if got := e.must("exec", name, "sh", "-c", "grep ^Uid: /proc/1/status | cut -f 2"); got != user {
				t.Errorf("the server runs as user %s, want %s", got, user)
			}
			if got := e.must("exec", name, "redis-cli", "CONFIG", "GET", "protected-mode"); got != "protected-mode\nno" {
				t.Errorf("other containers cannot connect: %q", got)
			}

			e.must("exec", name, "redis-cli", "SET", "kept", "yes")
			e.must("stop", "--time", "20", name)
			e.must("start", name)
			e.await(name)
			if got := e.must("exec", name, "redis-cli", "GET", "kept"); got != "yes" {
				t.Errorf("GET after a restart: %q", got)
			}
		})
	}
}

// once runs a container to its end, for a minute at most.
func (e *engine) once(args ...string) (string, error) {
	return e.podman(slices.Concat([]string{"run", "--rm", "--timeout", "60", "--network", "none"}, limits, args)...)
}

// testOtherCommand: the variant compose runs anything but a server as it is, and leaves /data alone then.
func testOtherCommand(t *testing.T, e *engine) {
	got, err := e.once("--volume", t.TempDir()+":/data", composeImage, "sh", "-c", "id -u; stat -c %u /data; exit 7")
	if exit, ok := err.(*exec.ExitError); !ok || exit.ExitCode() != 7 || got != "0\n0" {
		t.Errorf("got %q, %v", got, err)
	}
}

// testFolderOfRoot: an image that cannot take a folder over starts only if it need not save.
func testFolderOfRoot(t *testing.T, e *engine) {
	folder := t.TempDir()
	if err := os.Chmod(folder, 0o755); err != nil {
		t.Fatal(err)
	}
	volume := []string{"--volume", folder + ":/data"}

	for _, args := range [][]string{{image}, {shellImage}, {"--user", "999", composeImage}, {"--entrypoint", "redis-server", image}, {image, "--save", "", "--appendonly", "yes"}} {
		if out, err := e.once(append(volume, args...)...); err == nil || !strings.Contains(out, "chown -R 999:999") {
			t.Errorf("%q: %v\n%s", args, err, out)
		}
	}

	for directive, warns := range map[[2]string]bool{{"--save", ""}: false, {"--stop-writes-on-bgsave-error", "no"}: true} {
		e.start("unsaved", append(volume, "--network", "none", image, directive[0], directive[1])...)
		status, _ := e.podman("exec", "unsaved", "skein", "status", ":6379")
		log := e.must("logs", "unsaved")
		if strings.Contains(status, "cannot save") != warns || strings.Contains(log, "No snapshot can be saved") != warns {
			t.Errorf("%q: want a warning: %v\n%s\n%s", directive, warns, status, log)
		}
		e.must("rm", "--force", "--time", "0", "unsaved")
	}
}
