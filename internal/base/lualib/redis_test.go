package lualib

import (
	"flag"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/lua"
	"github.com/skeindb/skein/internal/testkit/testredis"
)

var rounds = flag.Int("rounds", 3000, "random expressions that are compared with redis-server")

// redisServer starts redis-server 7.0; the test is skipped without it.
func redisServer(t *testing.T) *client.Conn {
	t.Helper()
	server := testredis.Need(t, "redis-server")
	sock := filepath.Join(t.TempDir(), "s")
	cmd := exec.Command(server, "--port", "0", "--unixsocket", sock, "--save", "", "--dir", t.TempDir())
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(5 * time.Millisecond) {
		if conn, err := net.Dial("unix", sock); err == nil {
			t.Cleanup(func() { conn.Close() })
			c, _ := client.On(conn, "", "", 0) // cannot fail without a password
			return c
		} else if time.Now().After(deadline) {
			t.Fatalf("redis-server does not answer: %v", err)
		}
	}
}

// compare runs chunks here and there.
func compare(t *testing.T, c *client.Conn, chunks []string) {
	t.Helper()
	program, err := os.ReadFile("testdata/show.lua")
	if err != nil {
		t.Fatal(err)
	}
	reply, err := c.Ask(time.Minute, append([]string{"EVAL", string(program), "0"}, chunks...)...)
	if err != nil {
		t.Fatal(err)
	}
	st := lua.NewState()
	Open(st)
	st.Limit(1 << 30)
	argv := st.NewTable(len(chunks), 0)
	for i := range chunks {
		argv.SetInt(i+1, lua.String(chunks[i]))
	}
	st.Globals.SetString("ARGV", lua.TableValue(argv))
	p, err := st.Load(string(program), "=show")
	if err != nil {
		t.Fatal(err)
	}
	out, err := st.Main().Call(st.New(p))
	if err != nil {
		t.Fatal(err)
	}
	for i := range chunks {
		if got, _ := out[0].Table().GetInt(i + 1).Str(); got != reply.Elems[i].Text() {
			t.Errorf("%s\n\tis  %.500s\n\twant %.500s", chunks[i], got, reply.Elems[i].Text())
		}
	}
}

// Goal: the libraries return and complain as those of redis-server do.
func TestAgainstRedis(t *testing.T) {
	file, err := os.ReadFile("testdata/expressions.txt")
	if err != nil {
		t.Fatal(err)
	}
	var chunks []string
	for _, line := range strings.Split(string(file), "\n") {
		if line != "" && line[0] != '#' {
			chunks = append(chunks, line)
		}
	}
	compare(t, redisServer(t), chunks)
}
