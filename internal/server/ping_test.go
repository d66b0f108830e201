package server

import (
	"bytes"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/testkit/testlimit"
	"github.com/skeindb/skein/internal/tools/cmdline"
	"github.com/skeindb/skein/internal/tools/status"
)

// "skein ping" tells a node that lives from one that serves, with passwords and TLS.
func TestPing(t *testing.T) {
	a := newAuthority(t)
	a.issue("server", 1)
	a.issue("client", 2)
	ask := func(args ...string) (code int, out string) {
		var b bytes.Buffer
		cmd := status.PingCommand()
		cmd.SetOut(&b)
		cmd.SetErr(&b)
		code = cmdline.Run(cmd, args)
		return code, b.String()
	}
	portOf := func(p *peer) string {
		_, port, _ := net.SplitHostPort(p.c.RemoteAddr().String())
		return port
	}
	tlsPort := freePort(t)
	port := portOf(start(t, serverCommand, append(a.args("server"), "--tls-port", tlsPort, "--requirepass", "secret")...))
	orphan := portOf(start(t, serverCommand, "--replicaof", "127.0.0.1 "+freePort(t)))
	tls := []string{"--tls", "--cacert", a.path("ca.crt"), "--cert", a.path("client.crt"), "--key", a.path("client.key")}
	for _, tt := range []struct {
		name string
		args []string
		code int
		want string
	}{
		{"nobody there", []string{":" + freePort(t)}, 1, "connection refused"},
		{"a password is wanted, and it lives", []string{":" + port}, 0, "NOAUTH"},
		{"whether it is ready takes the password", []string{"--ready", ":" + port}, 1, "NOAUTH"},
		{"ready", []string{"--ready", "-a", "secret", ":" + port}, 0, "PONG"},
		{"a replica without a primary lives", []string{":" + orphan}, 0, "PONG"},
		{"and is not ready", []string{":" + orphan, "--ready"}, 1, "no link to its primary"},
		{"TLS", append(tls, "--ready", "-a", "secret", ":"+tlsPort), 0, "PONG"},
		{"TLS, a name that the certificate has", append(tls, "--sni", "server.example", ":"+tlsPort), 0, "NOAUTH"},
		{"TLS, a name that it has not", append(tls, "--sni", "other.example", ":"+tlsPort), 1, "certificate"},
		{"TLS, an authority that nobody knows", []string{"--tls", ":" + tlsPort}, 1, "certificate signed by unknown authority"},
		{"TLS without a certificate of one's own", append(tls[:3:3], ":"+tlsPort), 1, "certificate required"},
		{"flags of TLS without TLS", []string{"--insecure", ":" + port}, 1, "require --tls"},
		{"half a key pair", []string{"--tls", "--cert", a.path("client.crt"), ":" + port}, 1, "must be given together"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if code, out := ask(tt.args...); code != tt.code || !strings.Contains(out, tt.want) {
				t.Errorf("skein ping %s: exit code %d, %q, want %d, %q", tt.args, code, out, tt.code, tt.want)
			}
		})
	}

	t.Run("a node that loads lives and is not ready", func(t *testing.T) {
		port, dir := freePort(t), t.TempDir()
		first := start(t, serverCommand, "--dir", dir)
		for i := range 100 {
			first.raw(t, "SET", "key"+strconv.Itoa(i), "value")
		}
		first.raw(t, "SAVE")
		cmd := serverCommand("--port", port, "--dir", dir, "--key-load-delay", "100000", "--save", "")
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		defer func() {
			cmd.Process.Kill()
			cmd.Wait()
		}()
		for end := time.Now().Add(testlimit.Patience); ; time.Sleep(5 * time.Millisecond) {
			if code, out := ask(":" + port); code == 0 && strings.Contains(out, "LOADING") {
				if code, out := ask("--ready", ":"+port); code != 1 || !strings.Contains(out, "LOADING") {
					t.Errorf("--ready while it loads: exit code %d, %q", code, out)
				}
				return
			} else if time.Now().After(end) {
				t.Fatalf("never seen loading; last: %d, %q", code, out)
			}
		}
	})
}
