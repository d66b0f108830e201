// Package apps runs programs that keep jobs, locks and limits in Redis: their main job, with
// a check of what came out. It is a module of its own, so that their libraries stay out of
// the server's.
package apps

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/skeindb/skein/internal/testkit/testport"
)

// A target is a server, or a cluster, that a program is run against.
type target struct {
	name    string
	port    int // of one node
	cluster bool
}

func (s target) addr() string { return "127.0.0.1:" + strconv.Itoa(s.port) }

// client returns a connection of the kind that the target needs.
func (s target) client(t *testing.T) redis.UniversalClient {
	c := redis.NewUniversalClient(&redis.UniversalOptions{Addrs: []string{s.addr()}, IsClusterMode: s.cluster})
	t.Cleanup(func() { c.Close() })
	return c
}

// each runs f against a Skein and a cluster of three shards. In the long form it also runs it against
// the primary of a cluster of one shard, and against a redis-server, which shows that the test is right.
func each(t *testing.T, cluster bool, f func(t *testing.T, s target)) {
	t.Run("skein", func(t *testing.T) { f(t, target{"skein", start(t, skein(t)), false}) })
	if cluster {
		t.Run("cluster", func(t *testing.T) { f(t, target{"cluster", startCluster(t, skein(t)), true}) })
	}
	t.Run("one-shard", func(t *testing.T) {
		if testing.Short() {
			t.Skip("only in the long form")
		}
		f(t, target{"one-shard", startShard(t).ports[0], false})
	})
	t.Run("redis", func(t *testing.T) {
		if testing.Short() {
			t.Skip("only in the long form")
		}
		path, err := exec.LookPath("redis-server")
		if err != nil {
			t.Skip("redis-server is not installed")
		}
		f(t, target{"redis", start(t, []string{path}), false})
	})
}

var build = sync.OnceValues(func() (string, error) {
	if path := os.Getenv("SKEIN_BIN"); path != "" {
		return path, nil
	}
	path, err := filepath.Abs("../../bin/skein")
	if err != nil {
		return "", err
	}
	cmd := exec.Command("go", "build", "-o", path, "./cmd/skein")
	cmd.Dir = "../.."
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("%w: %s", err, out)
	}
	return path, nil
})

func skein(t *testing.T) []string {
	path, err := build()
	if err != nil {
		t.Fatal(err)
	}
	return []string{path, "server"}
}

// start runs a server until the test ends and returns its port.
func start(t *testing.T, command []string, more ...string) int {
	t.Helper()
	port := testport.Free(t)
	args := append(command[1:len(command):len(command)], "--port", strconv.Itoa(port), "--bind", "127.0.0.1", "--save", "", "--dir", t.TempDir())
	cmd := exec.Command(command[0], append(args, more...)...)
	var log bytes.Buffer
	cmd.Stdout, cmd.Stderr = &log, &log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() { cmd.Wait(); close(ended) }()
	t.Cleanup(func() {
		cmd.Process.Signal(syscall.SIGTERM)
		select {
		case <-ended:
		case <-time.After(10 * time.Second):
			cmd.Process.Kill()
			<-ended
			t.Errorf("%s did not end when told to", command[0])
		}
		if t.Failed() {
			t.Logf("log of %s:\n%s", command[0], log.Bytes())
		}
	})
	if !answers(port, ended) {
		t.Fatalf("%s does not answer", command[0])
	}
	return port
}

// answers waits until a server does.
func answers(port int, ended chan struct{}) bool {
	c := redis.NewClient(&redis.Options{Addr: "127.0.0.1:" + strconv.Itoa(port), MaxRetries: -1})
	defer c.Close()
	for deadline := time.Now().Add(20 * time.Second); time.Now().Before(deadline); {
		if c.Ping(context.Background()).Err() == nil {
			return true
		}
		select {
		case <-ended:
			return false
		case <-time.After(10 * time.Millisecond):
		}
	}
	return false
}

// startCluster runs three primaries and returns the port of one.
func startCluster(t *testing.T, command []string) int {
	t.Helper()
	ctx := context.Background()
	var first int
	var nodes []*redis.Client
	for i := range 3 {
		port := start(t, command, "--cluster-enabled", "yes")
		c := redis.NewClient(&redis.Options{Addr: "127.0.0.1:" + strconv.Itoa(port)})
		defer c.Close()
		nodes = append(nodes, c)
		if err := c.Do(ctx, "CLUSTER", "SET-CONFIG-EPOCH", i+1).Err(); err != nil {
			t.Fatal(err)
		}
		if err := c.ClusterAddSlotsRange(ctx, i*16384/3, (i+1)*16384/3-1).Err(); err != nil {
			t.Fatal(err)
		}
		if i == 0 {
			first = port
		} else if err := c.ClusterMeet(ctx, "127.0.0.1", strconv.Itoa(first)).Err(); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range nodes {
		var info string
		for deadline := time.Now().Add(20 * time.Second); !bytes.Contains([]byte(info), []byte("cluster_state:ok")); time.Sleep(10 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("the cluster is not ready:\n%s", info)
			}
			info, _ = c.ClusterInfo(ctx).Result()
		}
	}
	return first
}
