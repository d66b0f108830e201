package skeintest_test

import (
	"context"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/skeindb/skein/skeintest"
)

func TestFailover(t *testing.T) {
	c := skeintest.Cluster(t, 3, 1) // three primaries, each with one replica
	rdb := redis.NewClusterClient(&redis.ClusterOptions{Addrs: c.Addrs(), MaxRedirects: 20})
	defer rdb.Close()
	ctx := t.Context()

	rdb.Set(ctx, "user:1", "Ada", time.Hour)
	c.Owner("user:1").Kill() // returns when a replica has taken over
	rdb.ReloadState(ctx)     // otherwise go-redis tries the dead node for up to a minute
	if name, err := rdb.Get(ctx, "user:1").Result(); name != "Ada" {
		t.Errorf("after a failover: %q, %v", name, err)
	}

	c.Advance(time.Hour) // the key expires
	if v := c.Value("user:1"); v != nil {
		t.Errorf("after an hour the key still holds %v", v)
	}
}

// The manual and the package comment show TestFailover as it is.
func TestDocsShowTheExample(t *testing.T) {
	read := func(path string) string {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return strings.NewReplacer("\n//\t", "\n", "\n//", "\n").Replace(string(text))
	}
	example := regexp.MustCompile(`(?ms)^func TestFailover.*?^}`).FindString(read("example_test.go"))
	for _, path := range []string{"../../docs/guides/embedding.md", "../../skeintest/skeintest.go"} {
		if example == "" || !strings.Contains(read(path), example) {
			t.Errorf("%s does not show TestFailover", path)
		}
	}
}

func TestRetryWhileLoading(t *testing.T) {
	s := skeintest.Server(t, skeintest.Settings{"maxmemory": "10mb"})
	rdb := redis.NewClient(&redis.Options{Addr: s.Addr()})
	defer rdb.Close()

	s.Fail("set", skeintest.Loading, 1) // the client has to try again
	if err := rdb.Set(context.Background(), "k", "v", 0).Err(); err != nil {
		t.Error(err)
	}
	if n := len(s.Calls("set")); n != 2 {
		t.Errorf("SET was sent %d times", n)
	}
}
