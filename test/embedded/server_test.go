// Package embedded tests package skein, a server inside a program, with go-redis as its client.
package embedded

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/skeindb/skein"
	"github.com/skeindb/skein/internal/testkit/testport"
)

func start(t *testing.T, settings map[string]string) *skein.Server {
	t.Helper()
	s, err := skein.Start(t.Context(), skein.Options{Settings: settings})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func client(t *testing.T, o *redis.Options) *redis.Client {
	c := redis.NewClient(o)
	t.Cleanup(func() { c.Close() })
	return c
}

// The same server answers on its port and through memory, and stops as a whole.
func TestBothWaysIn(t *testing.T) {
	s := start(t, nil)
	inside, outside := client(t, &redis.Options{Dialer: s.Dial}), client(t, &redis.Options{Addr: s.Addr()})
	ctx := context.Background()
	if err := inside.Set(ctx, "k", strings.Repeat("v", 1<<20), 0).Err(); err != nil {
		t.Fatal(err)
	}
	if v, err := outside.Get(ctx, "k").Result(); len(v) != 1<<20 || err != nil {
		t.Fatalf("the port returns %d bytes, %v", len(v), err)
	}
	if v, err := inside.Get(ctx, "k").Result(); len(v) != 1<<20 || err != nil {
		t.Fatalf("memory returns %d bytes, %v", len(v), err)
	}
	if _, err := inside.Do(ctx, "blpop", "nothing", "0.01").Result(); err != redis.Nil {
		t.Fatalf("BLPOP that times out: %v", err)
	}
	if err := s.Stop(); err != nil {
		t.Fatal(err)
	}
	if _, err := net.Dial("tcp", s.Addr()); err == nil {
		t.Error("a stopped server accepts connections")
	}
	if _, err := s.Dial(ctx, "", ""); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("Dial of a stopped server: %v", err)
	}
}

// Whatever ends a server, Done is closed and Stop returns.
func TestWaysToStop(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	s, err := skein.Start(ctx, skein.Options{})
	if err != nil {
		t.Fatal(err)
	}
	cancel()
	<-s.Done()
	if err := s.Stop(); err != nil {
		t.Errorf("Stop after the context's end: %v", err)
	}
	s = start(t, map[string]string{"port": "0"})
	if s.Addr() != "" {
		t.Errorf("without a port the address is %s", s.Addr())
	}
	client(t, &redis.Options{Dialer: s.Dial, MaxRetries: -1}).Shutdown(context.Background())
	<-s.Done()
	if _, err := skein.Start(ctx, skein.Options{}); !errors.Is(err, context.Canceled) {
		t.Errorf("Start with a context that has ended: %v", err)
	}
}

func TestSettings(t *testing.T) {
	dir := t.TempDir()
	settings := map[string]string{
		"dir": dir, "appendonly": "yes", "save": "3600 1 300 10", "requirepass": "it's # secret",
		"rename-command": "FLUSHALL \"\"\nFLUSHDB wipe", "user": "reader on nopass ~* +@read\nwriter on nopass ~* +@write",
	}
	ctx := context.Background()
	for _, want := range []string{"", "kept"} {
		s := start(t, settings)
		c := client(t, &redis.Options{Addr: s.Addr(), Password: "it's # secret"})
		if got := c.Get(ctx, "k").Val(); got != want {
			t.Errorf("the key is %q, want %q", got, want)
		}
		if got := c.ConfigGet(ctx, "save").Val()["save"]; got != "3600 1 300 10" {
			t.Errorf("save is %q", got)
		}
		if err := c.FlushAll(ctx).Err(); err == nil {
			t.Error("a removed command runs")
		}
		if users := c.Do(ctx, "acl", "users").Val(); len(users.([]any)) != 3 {
			t.Errorf("users are %v", users)
		}
		c.Set(ctx, "k", "kept", 0)
		if err := s.Stop(); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := os.Stat(filepath.Join(dir, "dump.rdb")); err != nil {
		t.Error("a server with save points has not saved:", err)
	}
}

func TestBadSettings(t *testing.T) {
	taken := start(t, nil)
	for _, tt := range []struct{ name, value, want string }{
		{"maxmemory", "much", "skein: setting maxmemory: "},
		{"maxmemry", "1", "skein: setting maxmemry: "},
		{"daemonize", "yes", "skein: setting daemonize: it affects the whole process"},
		{"logfile", "x.log", "skein: setting logfile: it affects the whole process"},
		{"user", "a on\na on", "skein: setting user: "},
		{"dir", filepath.Join(t.TempDir(), "none"), "skein: setting dir: "},
		{"port", taken.Addr()[len("127.0.0.1:"):], "skein: netio: listen on 127.0.0.1 port"},
	} {
		s, err := skein.Start(t.Context(), skein.Options{Settings: map[string]string{tt.name: tt.value}})
		if err == nil {
			s.Stop()
		}
		if err == nil || !strings.HasPrefix(err.Error(), tt.want) {
			t.Errorf("%s %s: error %v, want %s...", tt.name, tt.value, err, tt.want)
		}
	}
}

// heard collects log lines.
type heard struct {
	slog.Handler
	mu    sync.Mutex
	lines []string
}

func (h *heard) Handle(_ context.Context, r slog.Record) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lines = append(h.lines, r.Message)
	return nil
}

func TestLog(t *testing.T) {
	h := &heard{Handler: slog.NewTextHandler(os.Stderr, nil)}
	s, err := skein.Start(t.Context(), skein.Options{Log: slog.New(h)})
	if err != nil {
		t.Fatal(err)
	}
	port := fmt.Sprint(testport.Free(t))
	client(t, &redis.Options{Dialer: s.Dial}).Do(t.Context(), "replicaof", "127.0.0.1", port)
	s.Stop()
	if log := strings.Join(h.lines, "\n"); !strings.Contains(log, "REPLICAOF 127.0.0.1:"+port+" enabled") {
		t.Errorf("the log is:\n%s", log)
	}
}

// Servers that have stopped leave no goroutine, file, port or memory behind, also those that
// could not start.
func TestNothingIsLeft(t *testing.T) {
	round := func() {
		var wg sync.WaitGroup
		for i := range 8 {
			wg.Go(func() {
				settings := map[string]string{"cluster-enabled": []string{"yes", "no"}[i%2]}
				if i == 7 {
					settings["port"], settings["bind"] = "1", "192.0.2.1" // an address that no machine has
				}
				s, err := skein.Start(context.Background(), skein.Options{Settings: settings})
				if err != nil {
					return
				}
				c := redis.NewClient(&redis.Options{Addr: s.Addr()})
				c.Ping(context.Background())
				c.Close()
				s.Stop()
			})
		}
		wg.Wait()
	}
	folders := func() int {
		all, _ := filepath.Glob(filepath.Join(os.TempDir(), "skein-*"))
		return len(all)
	}
	t.Setenv("TMPDIR", t.TempDir())
	round() // what is made once and kept
	goroutines, files, maps := runtime.NumGoroutine(), open(t), mapped(t)
	for range 5 {
		round()
	}
	for end := time.Now().Add(10 * time.Second); runtime.NumGoroutine() > goroutines || open(t) > files; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			buf := make([]byte, 1<<20)
			t.Fatalf("%d goroutines, were %d; %d open files, were %d\n%s", runtime.NumGoroutine(), goroutines, open(t), files, buf[:runtime.Stack(buf, true)])
		}
	}
	if n := folders(); n != 0 {
		t.Errorf("%d temporary folders are left", n)
	}
	if now := mapped(t); now > maps+64<<30 { // 35 nodes reserve far more than that, and the race detector less
		t.Errorf("%d MB of addresses are in use, were %d", now>>20, maps>>20)
	}
}

// open returns the number of open files of this process, 0 where that is unknown.
func open(t *testing.T) int {
	files, _ := os.ReadDir("/proc/self/fd")
	return len(files)
}

// mapped returns the size of this process's address space, 0 where that is unknown.
func mapped(t *testing.T) int64 {
	var pages int64
	if text, err := os.ReadFile("/proc/self/statm"); err == nil {
		for _, c := range text[:strings.IndexByte(string(text), ' ')] {
			pages = 10*pages + int64(c-'0')
		}
	}
	return pages * int64(os.Getpagesize())
}

func BenchmarkStart(b *testing.B) {
	for b.Loop() {
		s, err := skein.Start(context.Background(), skein.Options{})
		if err != nil {
			b.Fatal(err)
		}
		s.Stop()
	}
}

// A script that never ends does not keep a server from stopping, whether or not it has
// written something.
func TestStopEndsScripts(t *testing.T) {
	for _, script := range []string{"while true do end", "redis.call('set', KEYS[1], 'v') while true do end"} {
		s := start(t, map[string]string{"shutdown-timeout": "0", "busy-reply-threshold": "1"})
		c := client(t, &redis.Options{Dialer: s.Dial, MaxRetries: -1, ReadTimeout: -1})
		done := make(chan error)
		go func() { done <- c.Eval(context.Background(), script, []string{"k"}).Err() }()
		for busy := client(t, &redis.Options{Dialer: s.Dial}); !strings.HasPrefix(fmt.Sprint(busy.Get(t.Context(), "k").Err()), "BUSY"); {
		}
		if err := s.Stop(); err != nil {
			t.Errorf("%s: %v", script, err)
		}
		if err := <-done; err == nil {
			t.Errorf("%s: the script has ended well", script)
		}
	}
}
