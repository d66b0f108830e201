package apps

import (
	"context"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"testing"
	"time"
)

// npm installs the libraries once.
var npm = sync.OnceValue(func() string {
	if _, err := exec.LookPath("node"); err != nil {
		return "node is not installed"
	}
	if _, err := os.Stat("node/node_modules/rsmq"); err == nil { // the last that was added
		return ""
	}
	cmd := exec.Command("npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund")
	cmd.Dir = "node"
	if out, err := cmd.CombinedOutput(); err != nil {
		return "npm ci: " + err.Error() + ": " + string(out)
	}
	return ""
})

func needNode(t *testing.T) {
	if why := npm(); why != "" {
		missing(t, why)
	}
}

func needSidekiq(t *testing.T) { packaged(t, "ruby-sidekiq", "ruby", "-e", "require 'sidekiq'") }

const python = "/usr/bin/python3"

// program runs one with the port, and "cluster" where it is one.
func program(t *testing.T, s target, dir string, command ...string) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	args := append(command[1:], strconv.Itoa(s.port))
	if s.cluster {
		args = append(args, "cluster")
	}
	cmd := exec.CommandContext(ctx, command[0], args...)
	cmd.Dir = dir
	cmd.WaitDelay = time.Second
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v: %v\n%s", command, err, out)
	}
}

// Goal: the programs do their job, as they do with redis-server. Method: each script in node
// uses a library as its users do and fails if the result is not right.
func TestNode(t *testing.T) {
	for _, p := range []struct {
		name    string
		cluster bool
		short   bool
	}{{"bullmq", true, true}, {"bee-queue", false, false}, {"agenda", false, false}, {"rsmq", false, false},
		{"rate-limiter-flexible", true, false}, {"redlock", true, false}} {
		t.Run(p.name, func(t *testing.T) {
			if testing.Short() && !p.short {
				t.Skip("only in the long form")
			}
			needNode(t)
			each(t, p.cluster, func(t *testing.T, s target) { program(t, s, "node", "node", p.name+".js") })
		})
	}
}

// The same for Python, with the libraries of Debian's packages, which Debian's Python finds.
func TestPython(t *testing.T) {
	if testing.Short() {
		t.Skip("only in the long form")
	}
	for _, p := range []struct {
		name, module string
	}{{"celery", "celery"}, {"rq", "rq"}, {"django-redis", "django_redis"}, {"limits", "limits"}, {"channels-redis", "channels_redis"}} {
		t.Run(p.name, func(t *testing.T) {
			if out, err := exec.Command(python, "-c", "import redis, "+p.module).CombinedOutput(); err != nil {
				t.Skipf("python3-%s is not installed: %v %s", p.name, err, out)
			}
			each(t, false, func(t *testing.T, s target) { program(t, s, "python", python, "-B", p.name+".py") })
		})
	}
}

// The same for Ruby and PHP, with the libraries of Debian's packages.
func TestSidekiq(t *testing.T) {
	needSidekiq(t)
	each(t, false, func(t *testing.T, s target) { program(t, s, "ruby", "ruby", "sidekiq.rb") })
}

func TestPHPSessions(t *testing.T) {
	packaged(t, "php-redis", "php", "-r", "exit(extension_loaded('redis') ? 0 : 1);")
	each(t, false, func(t *testing.T, s target) { program(t, s, "php", "php", "sessions.php") })
}

// packaged skips the test if a command that needs a package of Debian fails.
func packaged(t *testing.T, name string, command ...string) {
	if testing.Short() {
		t.Skip("only in the long form")
	}
	if out, err := exec.Command(command[0], command[1:]...).CombinedOutput(); err != nil {
		t.Skipf("%s is not installed: %v %s", name, err, out)
	}
}
