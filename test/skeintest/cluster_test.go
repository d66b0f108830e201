// These tests use package skeintest as a team does: from another module, with a client library.
package skeintest_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/skeintest"
)

// clusterClient returns a client that learns of changes as soon as it asks.
func clusterClient(t *testing.T, c *skeintest.Nodes) *redis.ClusterClient {
	rdb := redis.NewClusterClient(&redis.ClusterOptions{Addrs: c.Addrs(), Dialer: c.Dial, ClusterStateReloadInterval: time.Millisecond, MaxRedirects: 20})
	t.Cleanup(func() { rdb.Close() })
	return rdb
}

// do sends one command to one node. A nil reply is not an error.
func do(n *skeintest.Node, args ...any) (any, error) {
	rdb := redis.NewClient(&redis.Options{Dialer: n.Dial, MaxRetries: -1, ReadTimeout: time.Minute})
	defer rdb.Close()
	rdb.ReadOnly(context.Background()) // lets a replica answer
	v, err := rdb.Do(context.Background(), args...).Result()
	if err == redis.Nil {
		return nil, nil
	}
	return v, err
}

func set(t *testing.T, rdb redis.Cmdable, key, value string) {
	t.Helper()
	if err := rdb.Set(context.Background(), key, value, 0).Err(); err != nil {
		t.Fatalf("SET %s: %v", key, err)
	}
}

// One cluster goes through all that can be done to it, and a client finds its data after
// each.
func TestCluster(t *testing.T) {
	t.Parallel()
	c := skeintest.Cluster(t, 3, 1)
	breakAndCheck(t, c, clusterClient(t, c))
}

// With safe writes, no write has to be repeated after the start or after a failover.
func TestClusterWithSafeWrites(t *testing.T) {
	t.Parallel()
	for _, shards := range []int{1, 3} {
		c := skeintest.Cluster(t, shards, 2, skeintest.Settings{"cluster-safe-writes": "yes"})
		for i, event := range []func(*skeintest.Node){func(*skeintest.Node) {}, (*skeintest.Node).Failover, (*skeintest.Node).Kill} {
			event(c.Owner("k"))
			if got, err := do(c.Owner("k"), "INCR", "k"); got != int64(i+1) {
				t.Fatalf("%d shards, write %d: %v, %v", shards, i+1, got, err)
			}
		}
	}
}

// requirepass alone is enough: the nodes log in to each other with it.
func TestClusterWithPassword(t *testing.T) {
	t.Parallel()
	c := skeintest.Cluster(t, 3, 1, skeintest.Settings{"requirepass": "secret"})
	if _, err := do(c.Nodes()[0], "PING"); err == nil || !strings.HasPrefix(err.Error(), "NOAUTH") {
		t.Errorf("PING without the password: %v", err)
	}
	rdb := redis.NewClusterClient(&redis.ClusterOptions{Addrs: c.Addrs(), Dialer: c.Dial, Password: "secret", ClusterStateReloadInterval: time.Millisecond, MaxRedirects: 20})
	defer rdb.Close()
	breakAndCheck(t, c, rdb)
}

func breakAndCheck(t *testing.T, c *skeintest.Nodes, rdb *redis.ClusterClient) {
	ctx := context.Background()
	keys := map[string]string{}
	for i := range 100 {
		keys[fmt.Sprintf("key:%d", i)] = fmt.Sprint(i)
	}
	for k, v := range keys {
		set(t, rdb, k, v)
	}
	check := func(after string) {
		t.Helper()
		for k, v := range keys {
			if got, err := rdb.Get(ctx, k).Result(); got != v {
				t.Fatalf("after %s: GET %s = %q, %v; want %q", after, k, got, err, v)
			}
		}
		set(t, rdb, "key:0", "0")
		if n := len(c.Keys()); n != len(keys) {
			t.Fatalf("after %s: there are %d keys, want %d", after, n, len(keys))
		}
	}
	check("the start")

	first := c.Owner("key:1")
	successor := first.Replicas()[0]
	first.Kill()
	if now := c.Owner("key:1"); now != successor {
		t.Fatalf("after Kill the key is at %v, want %v", now, successor)
	}
	check("Kill")
	first.Restart()
	if all := successor.Replicas(); len(all) != 1 || all[0] != first {
		t.Fatalf("after Restart the replicas of %v are %v", successor, all)
	}
	check("Restart")
	successor.Failover()
	if now := c.Owner("key:1"); now != first {
		t.Fatalf("after Failover the key is at %v, want %v", now, first)
	}
	check("Failover")

	first.Pause()
	c.Advance(time.Minute)
	if now := c.Owner("key:1"); now != successor {
		t.Fatalf("a minute after Pause the key is at %v, want %v", now, successor)
	}
	check("Pause")
	first.Resume()
	check("Resume")

	c.Partition(successor)
	c.Advance(time.Minute)
	if now := c.Owner("key:1"); now != first {
		t.Fatalf("a minute after Partition the key is at %v, want %v", now, first)
	}
	check("Partition")
	c.Heal()
	check("Heal")

	slot := int(hashslot.Slot([]byte("key:1")))
	to := c.Nodes()[0]
	if to == first {
		to = c.Nodes()[2]
	}
	c.MoveSlots(max(slot-500, 0), min(slot+500, 16383), to)
	if now := c.Owner("key:1"); now != to {
		t.Fatalf("after MoveSlots the key is at %v, want %v", now, to)
	}
	check("MoveSlots")
}

// Everything that has a time limit meets it when the clock is moved.
func TestAdvance(t *testing.T) {
	t.Parallel()
	c, s := skeintest.Cluster(t, 2, 1), skeintest.Server(t, skeintest.Settings{"timeout": "300"})
	for _, tt := range []struct {
		name    string
		rdb     redis.Cmdable
		advance func(time.Duration)
		keys    func() []string
	}{
		{"cluster", clusterClient(t, c), c.Advance, c.Keys},
		{"server", redis.NewClient(&redis.Options{Addr: s.Addr()}), s.Advance, s.Keys},
	} {
		ctx := context.Background()
		set(t, tt.rdb, "stays", "1")
		tt.rdb.Set(ctx, "goes", 1, time.Hour)
		tt.advance(time.Hour - time.Minute)
		if n := len(tt.keys()); n != 2 {
			t.Errorf("%s: %d keys are there before the hour, want 2", tt.name, n)
		}
		tt.advance(time.Minute)
		if left := tt.keys(); len(left) != 1 || left[0] != "stays" { // gone from memory, not just hidden
			t.Errorf("%s: the keys after an hour are %v", tt.name, left)
		}
		popped := make(chan error)
		go func() { popped <- tt.rdb.BLPop(ctx, 24*time.Hour, "nothing").Err() }()
		for ; !blocked(c, s); time.Sleep(time.Millisecond) {
		}
		tt.advance(24 * time.Hour)
		if err := <-popped; err != redis.Nil {
			t.Errorf("%s: BLPOP after a day returns %v", tt.name, err)
		}
	}
	// An idle client is disconnected.
	conn, err := s.Dial(t.Context(), "", "")
	if err != nil {
		t.Fatal(err)
	}
	s.Advance(time.Hour)
	conn.SetDeadline(time.Now().Add(10 * time.Second))
	if _, err := conn.Read(make([]byte, 1)); err == nil || strings.Contains(err.Error(), "timeout") {
		t.Errorf("an idle client after an hour, with timeout 300: %v", err)
	}
}

// blocked reports whether some client waits in a command.
func blocked(c *skeintest.Nodes, s *skeintest.Node) bool {
	for _, n := range append(c.Nodes(), s) {
		if info, _ := do(n, "INFO", "clients"); strings.Contains(fmt.Sprint(info), "blocked_clients:1") {
			return true
		}
	}
	return false
}

// Without a replica nobody can take over: the others know, and say so.
func TestKillWithoutReplica(t *testing.T) {
	t.Parallel()
	c := skeintest.Cluster(t, 3, 0)
	n := c.Owner("k")
	n.Kill()
	for _, o := range c.Nodes() {
		if o != n {
			if _, err := do(o, "GET", "k"); err == nil || !strings.HasPrefix(err.Error(), "CLUSTERDOWN") {
				t.Errorf("%v answers %v, want CLUSTERDOWN", o, err)
			}
		}
	}
	n.Restart()
	if _, err := do(n, "GET", "k"); err != nil {
		t.Errorf("after Restart: %v", err)
	}
}

// A minority that is cut off stops serving.
func TestMinority(t *testing.T) {
	t.Parallel()
	c := skeintest.Cluster(t, 3, 0, skeintest.Settings{"cluster-require-full-coverage": "no"})
	n := c.Owner("k")
	c.Partition(n)
	c.Advance(time.Minute)
	if _, err := do(n, "SET", "k", "v"); err == nil || !strings.HasPrefix(err.Error(), "CLUSTERDOWN") {
		t.Errorf("a primary without a majority answers %v, want CLUSTERDOWN", err)
	}
	c.Heal()
	if _, err := do(n, "SET", "k", "v"); err != nil {
		t.Errorf("after Heal: %v", err)
	}
}

// What a node has on its disk is there after Restart.
func TestDataOnDisk(t *testing.T) {
	t.Parallel()
	s := skeintest.Server(t, skeintest.Settings{"appendonly": "yes", "appendfsync": "always"})
	rdb := redis.NewClient(&redis.Options{Addr: s.Addr()})
	defer rdb.Close()
	set(t, rdb, "k", "v")
	s.Kill()
	if err := rdb.Get(t.Context(), "k").Err(); err == nil || errors.Is(err, redis.Nil) {
		t.Errorf("a killed server answers %v", err)
	}
	s.Restart()
	if v := s.Value("k"); v != "v" {
		t.Errorf("after Restart the value is %v", v)
	}
	s.FullDisk(true)
	if err := rdb.Set(t.Context(), "k", "lost", 0).Err(); err == nil {
		t.Error("a write is acknowledged that cannot be on the disk")
	}
	s.FullDisk(false)
	set(t, rdb, "k", "w")
}

// After a power cut the nodes come back one by one.
func TestAllButOne(t *testing.T) {
	t.Parallel()
	c := skeintest.Cluster(t, 3, 1)
	set(t, clusterClient(t, c), "k", "v")
	last := c.Owner("k").Replicas()[0]
	for _, n := range c.Nodes() {
		if n != last {
			n.Kill()
		}
	}
	for _, n := range c.Nodes() {
		if n != last {
			n.Restart()
		}
	}
	if v := c.Value("k"); v != "v" {
		t.Errorf("the value is %v", v)
	}
	set(t, clusterClient(t, c), "k", "w")
}
