// Package clients tries package skeintest with the client libraries that its users have. They have their default
// settings, or those of docs/guides/clients.md.
package clients

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"testing"
	"time"

	redigo "github.com/gomodule/redigo/redis"
	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"
	"github.com/skeindb/skein/skeintest"
	"github.com/valkey-io/valkey-go"
)

// client is what the test needs of a library.
type client struct {
	set   func(key, value string) error
	get   func(key string) (string, error)
	close func()
}

const wait = 30 * time.Second

func goRedis(c *skeintest.Nodes, inside bool) (client, error) {
	addrs := c.Addrs()
	options := &redis.ClusterOptions{Addrs: addrs, ClusterStateReloadInterval: time.Second}
	if inside {
		options.Dialer = c.Dial
	}
	rdb, ctx := redis.NewClusterClient(options), context.Background()
	return client{
		func(k, v string) error { return rdb.Set(ctx, k, v, 0).Err() },
		func(k string) (string, error) { return rdb.Get(ctx, k).Result() },
		func() { rdb.Close() },
	}, nil
}

func rueidisClient(c *skeintest.Nodes, inside bool) (client, error) {
	o := rueidis.ClientOption{InitAddress: c.Addrs()}
	if inside {
		o.DialCtxFn = func(ctx context.Context, addr string, _ *net.Dialer, _ *tls.Config) (net.Conn, error) {
			return c.Dial(ctx, "tcp", addr)
		}
	}
	rdb, err := rueidis.NewClient(o)
	if err != nil {
		return client{}, err
	}
	ctx := context.Background()
	return client{
		func(k, v string) error { return rdb.Do(ctx, rdb.B().Set().Key(k).Value(v).Build()).Error() },
		func(k string) (string, error) { return rdb.Do(ctx, rdb.B().Get().Key(k).Build()).ToString() },
		rdb.Close,
	}, nil
}

func valkeyClient(c *skeintest.Nodes, inside bool) (client, error) {
	o := valkey.ClientOption{InitAddress: c.Addrs()}
	if inside {
		o.DialCtxFn = func(ctx context.Context, addr string, _ *net.Dialer, _ *tls.Config) (net.Conn, error) {
			return c.Dial(ctx, "tcp", addr)
		}
	}
	rdb, err := valkey.NewClient(o)
	if err != nil {
		return client{}, err
	}
	ctx := context.Background()
	return client{
		func(k, v string) error { return rdb.Do(ctx, rdb.B().Set().Key(k).Value(v).Build()).Error() },
		func(k string) (string, error) { return rdb.Do(ctx, rdb.B().Get().Key(k).Build()).ToString() },
		rdb.Close,
	}, nil
}

// Each library finds all keys of a cluster, and finds them again after a failover and after
// slots have moved, over sockets and through memory.
func TestCluster(t *testing.T) {
	for name, open := range map[string]func(*skeintest.Nodes, bool) (client, error){
		"go-redis": goRedis, "rueidis": rueidisClient, "valkey-go": valkeyClient,
	} {
		for _, inside := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/inside=%v", name, inside), func(t *testing.T) {
				t.Parallel()
				c := skeintest.Cluster(t, 3, 1)
				rdb, err := open(c, inside)
				if err != nil {
					t.Fatal(err)
				}
				defer rdb.close()
				all := func(when string) {
					t.Helper()
					for i := range 50 {
						key := fmt.Sprintf("key:%d", i)
						// A library may take a while to learn where a key is now.
						for end := time.Now().Add(wait); ; time.Sleep(10 * time.Millisecond) {
							v, err := rdb.get(key)
							if err == nil && v == key {
								break
							}
							if time.Now().After(end) {
								t.Fatalf("%s: %s is %q, %v", when, key, v, err)
							}
						}
					}
				}
				for i := range 50 {
					key := fmt.Sprintf("key:%d", i)
					if err := rdb.set(key, key); err != nil {
						t.Fatal(err)
					}
				}
				all("at the start")
				c.Owner("key:1").Kill()
				all("after a failover")
				c.MoveSlots(0, 16383, c.Owner("key:1"))
				all("after all slots have moved")
			})
		}
	}
}

// redigo knows single servers.
func TestRedigo(t *testing.T) {
	t.Parallel()
	s := skeintest.Server(t)
	for name, options := range map[string][]redigo.DialOption{
		"socket": nil, "memory": {redigo.DialContextFunc(s.Dial)},
	} {
		conn, err := redigo.Dial("tcp", s.Addr(), options...)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if _, err := conn.Do("SET", "k", name, "EX", 3600); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if v, err := redigo.String(conn.Do("GET", "k")); v != name || err != nil {
			t.Errorf("%s: GET = %q, %v", name, v, err)
		}
		s.Advance(time.Hour)
		if _, err := redigo.String(conn.Do("GET", "k")); !errors.Is(err, redigo.ErrNil) {
			t.Errorf("%s: GET after an hour: %v", name, err)
		}
		conn.Close()
	}
}

// rueidis takes a proxy port for a single server. Its cache follows the writes at other nodes, also after a failover.
func TestRueidisCachesAtTheProxyPort(t *testing.T) {
	for _, shards := range []int{1, 3} {
		t.Run(fmt.Sprintf("shards=%d", shards), func(t *testing.T) {
			t.Parallel()
			c, ctx := skeintest.Cluster(t, shards, 1), t.Context()
			addr := c.Nodes()[0].ProxyAddr()
			options := &redis.Options{Addr: addr, ReadTimeout: 40 * time.Second, MaxRetries: -1}
			writer := redis.NewClient(options)
			defer writer.Close()
			rdb, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{c.Nodes()[1].ProxyAddr()}})
			if err != nil {
				t.Fatal(err)
			}
			defer rdb.Close()
			for round, value := range []string{"first", "second", "after the failover", "last"} {
				if round == 2 {
					c.Owner("a").Replicas()[0].Failover()
				}
				for _, key := range []string{"a", "b", "c"} {
					if err := writer.Set(ctx, key, value, 0).Err(); err != nil {
						t.Fatal(err)
					}
					for end := time.Now().Add(wait); ; time.Sleep(time.Millisecond) {
						r := rdb.DoCache(ctx, rdb.B().Get().Key(key).Cache(), time.Hour)
						if got, err := r.ToString(); got == value && r.IsCacheHit() {
							break
						} else if time.Now().After(end) {
							t.Fatalf("%s is %q, %v (cached: %v); want %q from the cache", key, got, err, r.IsCacheHit(), value)
						}
					}
				}
			}
		})
	}
}
