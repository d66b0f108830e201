package skeintest_test

import (
	"context"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/skeindb/skein/skeintest"
)

func TestFaults(t *testing.T) {
	t.Parallel()
	s := skeintest.Server(t)
	ctx := context.Background()
	rdb := redis.NewClient(&redis.Options{Addr: s.Addr(), MaxRetries: -1})
	defer rdb.Close()
	set(t, rdb, "k", "v")

	s.Fail("GET", "ERR no", 2)
	for i, want := range []string{"ERR no", "ERR no", ""} {
		if got := fmt.Sprint(rdb.Get(ctx, "k").Err()); got != want && (want != "" || got != "<nil>") {
			t.Errorf("GET %d: error %s, want %q", i, got, want)
		}
	}
	end := s.Fail("", skeintest.Loading, -1)
	if err := rdb.Set(ctx, "k", "w", 0).Err(); err == nil || err.Error() != skeintest.Loading {
		t.Errorf("SET while loading: %v", err)
	}
	end()
	if v := rdb.Get(ctx, "k").Val(); v != "v" {
		t.Errorf("the value after a refused SET is %q", v)
	}

	// An error in a transaction undoes it, as always.
	s.Fail("incr", "ERR no", 1)
	if _, err := rdb.TxPipelined(ctx, func(p redis.Pipeliner) error {
		p.Set(ctx, "k", "w", 0)
		p.Incr(ctx, "n")
		return nil
	}); err == nil || s.Value("k") != "v" {
		t.Errorf("a transaction with a refused command: %v, and the value is %v", err, s.Value("k"))
	}

	s.Delay("get", time.Hour, 1)
	got := make(chan error, 1)
	go func() { got <- rdb.Get(ctx, "k").Err() }()
	for len(s.Calls("get")) < 5 { // it has come
		time.Sleep(time.Millisecond)
	}
	select {
	case err := <-got:
		t.Errorf("a delayed GET answers at once, %v", err)
	default:
	}
	s.Advance(time.Hour)
	if err := <-got; err != nil {
		t.Errorf("a delayed GET: %v", err)
	}
	s.Delay("get", time.Hour, 1)
	go rdb.Get(ctx, "k")
	for len(s.Calls("get")) < 6 {
		time.Sleep(time.Millisecond)
	} // and the server ends all the same
}

func TestMovedLoop(t *testing.T) {
	t.Parallel()
	c := skeintest.Cluster(t, 2, 0)
	rdb := clusterClient(t, c)
	set(t, rdb, "k", "v")
	end := c.MovedLoop("k")
	if err := rdb.Get(t.Context(), "k").Err(); err == nil || !strings.HasPrefix(err.Error(), "MOVED") {
		t.Errorf("GET in a circle: %v", err)
	}
	set(t, rdb, "other", "v")
	end()
	if v := rdb.Get(t.Context(), "k").Val(); v != "v" {
		t.Errorf("GET after the loop: %q", v)
	}
}

func TestInspection(t *testing.T) {
	t.Parallel()
	s := skeintest.Server(t, skeintest.Settings{"requirepass": "secret"})
	ctx := context.Background()
	rdb := redis.NewClient(&redis.Options{Addr: s.Addr(), Password: "secret"})
	defer rdb.Close()
	set(t, rdb, "string", "v")
	rdb.RPush(ctx, "list", "b", "a")
	rdb.SAdd(ctx, "set", "b", "a")
	rdb.HSet(ctx, "hash", "f", "1", "g", "2")
	rdb.ZAdd(ctx, "zset", redis.Z{Member: "b", Score: 2}, redis.Z{Member: "a", Score: 1.5})
	rdb.XAdd(ctx, &redis.XAddArgs{Stream: "stream", ID: "1-1", Values: []string{"f", "v"}})
	for key, want := range map[string]any{
		"none": nil, "string": "v", "list": []string{"b", "a"}, "set": []string{"a", "b"},
		"hash": map[string]string{"f": "1", "g": "2"}, "zset": []string{"a", "1.5", "b", "2"},
		"stream": []map[string]string{{"": "1-1", "f": "v"}},
	} {
		if got := s.Value(key); !reflect.DeepEqual(got, want) {
			t.Errorf("Value(%q) = %#v, want %#v", key, got, want)
		}
	}
	if got, want := s.Keys(), []string{"hash", "list", "set", "stream", "string", "zset"}; !reflect.DeepEqual(got, want) {
		t.Errorf("Keys = %v, want %v", got, want)
	}
	if got, want := s.Calls("RPUSH"), [][]string{{"rpush", "list", "b", "a"}}; !reflect.DeepEqual(got, want) {
		t.Errorf("Calls = %q, want %q", got, want)
	}
	for _, call := range s.Calls("") {
		if call[0] == "KEYS" || call[0] == "TYPE" {
			t.Errorf("Calls has %q, which no client sent", call)
		}
	}
}
