package conformance

import (
	"bytes"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/skeintest"
)

// playedRedis is a primary without data, of any release, whose part a test plays.
type playedRedis struct {
	t           *testing.T
	ln          *net.TCPListener
	conn        net.Conn
	version, id string
	stream      []byte // from the offset 0 on
}

func playRedis(t *testing.T, version string) *playedRedis {
	ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	return &playedRedis{t: t, ln: ln, version: version, id: strings.Repeat("a", 40)}
}

// accept serves the next handshake, and reports whether the replica has asked for a full sync. It then gets the whole stream again.
func (p *playedRedis) accept() (full bool) {
	p.t.Helper()
	deadline := time.Now().Add(time.Minute)
	p.ln.SetDeadline(deadline)
	conn, err := p.ln.Accept()
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(deadline)
	p.conn = conn

	for r := resp.NewReader(conn); ; {
		v, err := r.Next()
		switch {
		case err != nil:
			p.t.Fatal(err)
		case string(v.Elems[0].Str) != "PSYNC":
			fmt.Fprint(conn, "+OK\r\n")
		case string(v.Elems[1].Str) == strings.Repeat("a", 40):
			var next int
			fmt.Sscan(string(v.Elems[2].Str), &next)
			fmt.Fprintf(conn, "+CONTINUE %s\r\n%s", p.id, p.stream[next-1:])
			return false
		default:
			var file bytes.Buffer
			w := rdb.NewWriter(&file, rdb.WriterOptions{})
			w.Info(&rdb.Info{ServerVersion: p.version, Repl: &rdb.ReplInfo{ID: p.id}})
			w.Close()
			fmt.Fprintf(conn, "+FULLRESYNC %s 0\r\n$%d\r\n%s%s", p.id, file.Len(), &file, p.stream)
			return true
		}
	}
}

func (p *playedRedis) send(line string) {
	command := resp.AppendCommandStrings(nil, strings.Fields(line)...)
	p.stream = append(p.stream, command...)
	p.conn.Write(command)
}

// Goal: after an overflow, a replica has the counters of the release that its primary runs, however it has come to follow it.
func TestReplicaHasTheCountersOfItsPrimaryByEveryRoute(t *testing.T) {
	const stops, skips = "4294967295", "4000000000"
	for _, tt := range []struct{ before, after, want string }{{"8.8.0", "", stops}, {"8.12.2", "", skips}, {"8.8.0", "8.12.2", skips}, {"8.12.2", "8.8.0", stops}} {
		for route, settings := range map[string]skeintest.Settings{
			"dump.rdb":         {"appendonly": "no"},
			"log":              {"appendonly": "yes"},
			"base of commands": {"appendonly": "yes", "aof-use-rdb-preamble": "no"},
		} {
			t.Run(tt.before+" "+tt.after+" "+route, func(t *testing.T) {
				t.Parallel()
				primary := playRedis(t, tt.before)
				follows := func(addr string) skeintest.Settings {
					return skeintest.Settings{"replicaof": strings.Replace(addr, ":", " ", 1), "repl-diskless-sync-delay": "0"}
				}
				await := func(n *skeintest.Node, text string, command ...string) {
					t.Helper()
					conn, err := client.Login{Dial: client.Dial}.Open(t.Context(), n.Addr())
					if err != nil {
						t.Fatal(err)
					}
					defer conn.Close()
					got := ""
					for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
						reply, err := conn.Send(command...)
						if err != nil {
							t.Fatal(err)
						}
						got = firstText(reply)
						if strings.Contains(got, text) {
							return
						}
					}
					t.Fatalf("%v gives %q, want %q", command, got, text)
				}
				wantCounters := func(n *skeintest.Node) {
					t.Helper()
					await(n, "yes", "GET", "done")
					talk(t, n).want(t, "["+tt.want+"]", "CMS.QUERY k a")
				}

				n := skeintest.Server(t, commonSettings(t), settings, follows(primary.ln.Addr().String()))
				primary.accept()
				primary.send("CMS.INITBYDIM k 10 1")
				primary.send("CMS.INCRBY k a 4000000000")
				await(n, skips, "CMS.QUERY", "k", "a")
				logs := settings["appendonly"] == "yes"
				if logs {
					await(n, "started", "BGREWRITEAOF")
					await(n, "aof_rewrite_in_progress:0", "INFO", "persistence")
				}
				connect(t, n).do("SAVE")
				n.Kill()
				n.Restart()

				if tt.after != "" { // another process continues the history
					primary.version, primary.id = tt.after, strings.Repeat("b", 40)
				}
				if primary.accept() {
					t.Fatal("the restart has cost a full sync")
				}
				behind := skeintest.Server(t, commonSettings(t), follows(n.Addr()))
				await(behind, skips, "CMS.QUERY", "k", "a")
				primary.send("CMS.INCRBY k a 4000000000")
				primary.send("SET done yes")
				if tt.after != "" && !primary.accept() {
					t.Fatal("the replica goes on although it cannot know the primary's release")
				}
				wantCounters(n)
				wantCounters(behind)

				if logs && tt.after == "" {
					await(n, "aof_buffer_length:0", "INFO", "persistence")
					n.Kill()
					n.Restart()
					wantCounters(n)
				}
			})
		}
	}
}
