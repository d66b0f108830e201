package rdb

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/testkit/testlimit"
	"github.com/skeindb/skein/internal/testkit/testport"
	"github.com/skeindb/skein/internal/testkit/testredis"
)

// startRedis runs a real redis-server with its data in dir until the test ends.
func startRedis(t *testing.T, dir string, args ...string) *client.Conn {
	t.Helper()
	return startServer(t, "redis-server", dir, args...)
}

// peer is the path of a newer server; the test is skipped where there is none.
func peer(t *testing.T, name string) string {
	t.Helper()
	dir := os.Getenv("PEERS")
	if dir == "" {
		t.Skipf("$PEERS, a directory with %s 8, is not set: not compared with it", name)
	}
	return filepath.Join(dir, name)
}

// startServer is startRedis for any kind of server.
func startServer(t *testing.T, name, dir string, args ...string) *client.Conn {
	t.Helper()
	if filepath.Base(name) == name { // from PATH, not one of the peers
		testredis.Need(t, name)
	}
	bin, err := exec.LookPath(name)
	if err != nil {
		t.Skipf("%s is not installed: not compared with it", name)
	}
	port := strconv.Itoa(testport.Free(t))
	addr := "127.0.0.1:" + port
	var log bytes.Buffer
	cmd := exec.Command(bin, append([]string{"--port", port, "--bind", "127.0.0.1", "--dir", dir, "--save", "",
		"--enable-debug-command", "yes", "--daemonize", "no"}, args...)...)
	cmd.Stdout, cmd.Stderr = &log, &log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
		if t.Failed() {
			t.Logf("redis-server said:\n%s", &log)
		}
	})
	for deadline := time.Now().Add(testlimit.Patience); ; time.Sleep(20 * time.Millisecond) {
		conn, err := net.Dial("tcp", addr)
		if err == nil {
			t.Cleanup(func() { conn.Close() })
			c, _ := client.On(conn, "", "", 0) // cannot fail without a password
			if _, err = ask(c, "ping"); err == nil {
				return c
			}
		}
		if time.Now().After(deadline) {
			t.Fatalf("redis-server does not answer: %v", err)
		}
	}
}

// ask returns the text of a reply, or all elements of an array.
func ask(c *client.Conn, args ...any) (string, error) {
	words := make([]string, len(args))
	for i, arg := range args {
		words[i] = fmt.Sprint(arg)
	}
	v, err := c.Ask(time.Minute, words...)
	if v.Elems != nil {
		return v.String(), err
	}
	if v.Null {
		return "", errors.New("nil reply")
	}
	return v.Text(), err
}

func do(t *testing.T, c *client.Conn, args ...any) string {
	t.Helper()
	text, err := ask(c, args...)
	if err != nil {
		t.Fatalf("%.80v: %v", args, err)
	}
	return text
}

// fillRedis makes values of every type and encoding in two databases.
func fillRedis(t *testing.T, c *client.Conn) {
	rnd := rand.New(rand.NewPCG(11, 12))
	do(t, c, "debug", "populate", 3000, "pop", 64)
	text := func(n int) string {
		p := make([]byte, n)
		for i := range p {
			p[i] = "abcdefgh  "[rnd.IntN(10)]
		}
		return string(p)
	}
	for i, s := range []string{"", "0", "-1", "127", "128", "-32769", "2147483647", "2147483648", "-9223372036854775808", "012", "+1", " 1",
		text(20), text(21), text(5000), strings.Repeat("a", 1<<20), text(1 << 17)} {
		do(t, c, "set", fmt.Sprint("str", i), s)
	}
	for _, n := range []int{1, 5, 127, 128, 129, 511, 512, 513, 3000} {
		for i := range n {
			s := strconv.Itoa(i)
			do(t, c, "rpush", fmt.Sprint("list", n), s, text(rnd.IntN(30)), rnd.Int64()>>rnd.IntN(64))
			do(t, c, "sadd", fmt.Sprint("ints", n), rnd.Int64()>>rnd.IntN(64))
			do(t, c, "sadd", fmt.Sprint("set", n), s, "m"+s)
			do(t, c, "hset", fmt.Sprint("hash", n), "f"+s, text(rnd.IntN(60)), s, i)
			do(t, c, "zadd", fmt.Sprint("zset", n), float64(rnd.IntN(50))/8, "m"+s, i, s)
		}
	}
	do(t, c, "rpush", "huge elements", text(9000), "x", text(20000), strings.Repeat("z", 70000))
	do(t, c, "rpush", "63 64", text(63), text(64), text(4095), text(4096), text(126), text(127), text(125))
	do(t, c, "hset", "long value", "f", text(65))
	do(t, c, "zadd", "inf", "inf", "a", "-inf", "b", "0.1", "c", "3.0e20", "d", "-0", "e", "1e-300", "f")
	do(t, c, "expire", "hash5", 100*3600)
	do(t, c, "expire", "str0", 100*3600)
	do(t, c, "copy", "zset129", "zset129", "db", 5)
	do(t, c, "copy", "list5", "list5", "db", 5)
}

// What a real server saves is loaded; what is written from that is accepted by
// redis-check-rdb and, loaded by a real server again, is the same data.
func TestRealServerThereAndBack(t *testing.T) {
	for _, compress := range []string{"yes", "no"} {
		t.Run("compression "+compress, func(t *testing.T) {
			dir := t.TempDir()
			c := startRedis(t, dir, "--rdbcompression", compress)
			fillRedis(t, c)
			do(t, c, "save")
			want := do(t, c, "debug", "digest")
			keys, _ := strconv.ParseInt(do(t, c, "dbsize"), 10, 64)
			keys += 2 // in database 5

			f, err := os.Open(filepath.Join(dir, "dump.rdb"))
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			st := newStore(t)
			s, err := Load(NewReader(f), st, &LoadOptions{Limits: store.DefaultLimits(), NowMs: time.Now().UnixMilli(), DropExpired: true})
			if err != nil {
				t.Fatal(err)
			}
			if s.Keys != int(keys) || s.Version != 10 || !strings.HasPrefix(s.Info.ServerVersion, "7.") {
				t.Errorf("Load: %+v, want %d keys", s, keys)
			}
			for _, k := range []string{"ints513", "zset129", "hash512", "hash513", "list5", "list3000", "set128", "str7"} {
				var o store.Obj
				if !st.DB(0).Find(hashslot.Slot([]byte(k)), store.Hash([]byte(k)), []byte(k), &o) {
					t.Errorf("key %s is not there", k)
					continue
				}
				enc := do(t, c, "object", "encoding", k)
				if got := o.Encoding(); got != enc && !(k == "list5" && got == "listpack") {
					t.Errorf("%s is %s here, %s there", k, got, enc)
				}
				dump, err := ask(c, "dump", k)
				theirs := []byte(dump)
				if err != nil {
					t.Fatal(err)
				}
				if got, want := elements(t, open(t, AppendDump(nil, &o, true))), elements(t, open(t, theirs)); got != want {
					t.Errorf("%s is\n%.500s here, there\n%.500s", k, got, want)
				}
			}

			dir2 := t.TempDir()
			path := filepath.Join(dir2, "dump.rdb")
			out, err := os.Create(path)
			if err != nil {
				t.Fatal(err)
			}
			st.LockGlobal()
			col := NewCollector(st, RecordOptions{Compress: compress == "yes"})
			snap, err := st.BeginSnapshot(col)
			st.UnlockGlobal()
			if err != nil {
				t.Fatal(err)
			}
			w := NewWriter(out, WriterOptions{Compress: compress == "yes", Checksum: true})
			if err := col.Write(snap, w, &Info{ServerVersion: "7.2.4", CreatedSec: time.Now().Unix()}); err != nil {
				t.Fatal(err)
			}
			if err := w.Close(); err != nil {
				t.Fatal(err)
			}
			out.Close()
			if check, err := testredis.Find("redis-check-rdb"); err == nil {
				if said, err := exec.Command(check, path).CombinedOutput(); err != nil || !strings.Contains(string(said), "Checksum OK") {
					t.Errorf("redis-check-rdb: %v\n%s", err, said)
				}
			}
			if got := do(t, startRedis(t, dir2), "debug", "digest"); got != want {
				t.Errorf("digest %s after the way back, want %s", got, want)
			}
		})
	}
}

// A payload means to us what it means to a real server, legacy ones included:
// ours, made from it, has the same digest there.
func TestRealServerReadsDumps(t *testing.T) {
	c := startRedis(t, t.TempDir())
	st := newStore(t)
	for i, tt := range dumps {
		p := payload(t, tt.name, tt.hex)
		if max(Type(p[0]).MinVersion(), fileVersion(p)) > DefaultVersion || strings.HasPrefix(tt.name, "stream") || tt.name == "no elements" || tt.name == "module" {
			continue
		}
		var o store.Obj
		if err := put(st, fmt.Sprint(i), open(t, p), store.DefaultLimits(), &o); err != nil {
			t.Fatal(err)
		}
		if _, err := ask(c, "restore", "theirs", 0, string(p)); err != nil {
			t.Errorf("%s: the real server refuses the payload: %v", tt.name, err)
			continue
		}
		if _, err := ask(c, "restore", "ours", 0, string(AppendDump(nil, &o, true))); err != nil {
			t.Errorf("%s: the real server refuses ours: %v", tt.name, err)
			continue
		}
		if a, b := do(t, c, "debug", "digest-value", "theirs"), do(t, c, "debug", "digest-value", "ours"); a != b {
			t.Errorf("%s: digest %s, ours %s", tt.name, a, b)
		}
		do(t, c, "del", "theirs", "ours")
	}
}

// Streams of a real server are understood to the last byte.
func TestRealServerStreams(t *testing.T) {
	c := startRedis(t, t.TempDir(), "--rdbcompression", "no")
	for i := range 350 {
		do(t, c, "xadd", "s", fmt.Sprintf("%d-%d", 1000+i/3, 10+i%3), "f", strings.Repeat("v", i), "g", i)
		if i%51 == 50 {
			do(t, c, "xadd", "s", fmt.Sprintf("%d-20", 1000+i/3), "other", "fields", "here", "too")
		}
	}
	do(t, c, "xdel", "s", "1005-10", "1005-11", "1100-10")
	do(t, c, "xgroup", "create", "s", "g1", "0")
	do(t, c, "xgroup", "create", "s", "g2", "$")
	do(t, c, "xreadgroup", "group", "g1", "alice", "count", 20, "streams", "s", ">")
	do(t, c, "xreadgroup", "group", "g1", "bob", "count", 7, "streams", "s", ">")
	do(t, c, "xgroup", "createconsumer", "s", "g1", "idle")
	do(t, c, "xack", "s", "g1", "1000-10")
	do(t, c, "xadd", "empty", "5-5", "a", "b")
	do(t, c, "xdel", "empty", "5-5")
	do(t, c, "xadd", "trimmed", "*", "a", "b")
	for range 150 {
		do(t, c, "xadd", "trimmed", "maxlen", 40, "*", "a", "b")
	}
	for _, k := range []string{"s", "empty", "trimmed"} {
		dump, err := ask(c, "dump", k)
		p := []byte(dump)
		if err != nil {
			t.Fatal(err)
		}
		st, err := buildStream(t, newStore(t), open(t, p))
		if err != nil {
			t.Fatalf("%s: %v", k, err)
		}
		if got := AppendDumpFooter(AppendStream(p[:1:1], st, Type(p[0]), store.EncodeOptions{}), 0); !bytes.Equal(got, p) {
			t.Errorf("%s: written again as\n%x, want\n%x", k, got, p)
		}
		if n, _ := strconv.ParseUint(do(t, c, "xlen", k), 10, 64); uint64(st.Len()) != n {
			t.Errorf("%s: length %d, want %d", k, st.Len(), n)
		}
	}
}
