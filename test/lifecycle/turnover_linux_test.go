package lifecycle

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

// turnOver keeps creating keys, indexed documents and users that live for about a second, under names that never
// return. Whatever they leave behind shows in the levels.
func (m *marathon) turnOver(addr string) (stop func()) {
	c := redis.NewClient(&redis.Options{Addr: addr, Password: operatorPassword, ReadTimeout: patience})
	ctx, cancel := context.WithCancel(m.t.Context())
	var writing sync.WaitGroup
	writing.Go(func() {
		defer c.Close()

		turn, deleted := 0, 0
		for ; ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
			turn++
			if createShortLived(ctx, c, turn) != nil {
				continue // the workloads check for errors
			}
			for deleted < turn-5 && c.ACLDelUser(ctx, guest(deleted+1)).Err() == nil {
				deleted++
			}
		}

		if deleted < turn/2 {
			m.t.Errorf("only %d of %d short-lived users were created and deleted", deleted, turn)
		}
	})

	return func() {
		cancel()
		writing.Wait()
	}
}

// fillTombstones deletes as many users as the catalog remembers. Until then its growth would look like a leak.
func (m *marathon) fillTombstones(addr string) {
	const remembered, batch = 10_000, 100
	c := redis.NewClient(&redis.Options{Addr: addr, Password: operatorPassword, ReadTimeout: patience})
	defer c.Close()

	ctx := m.t.Context()
	for first := 0; first < remembered; first += batch {
		pipe, deleteAll := c.Pipeline(), []any{"ACL", "DELUSER"}
		for i := range batch {
			name := fmt.Sprint("former", first+i)
			pipe.ACLSetUser(ctx, name)
			deleteAll = append(deleteAll, name)
		}
		pipe.Do(ctx, deleteAll...)
		if _, err := pipe.Exec(ctx); err != nil {
			m.t.Fatalf("creating and deleting users: %v", err)
		}
	}
}

func guest(turn int) string { return fmt.Sprint("guest", turn) }

func createShortLived(ctx context.Context, c *redis.Client, turn int) error {
	pipe := c.Pipeline()
	for i := range 10 {
		name := fmt.Sprintf("brief%dx%d", turn, i)
		pipe.Set(ctx, profilePrefix+name, profile(i, turn), time.Second)
		pipe.Eval(ctx, "redis.call('HSET', KEYS[1], unpack(ARGV)) return redis.call('EXPIRE', KEYS[1], 1)",
			[]string{pagePrefix + name}, "kind", name, "size", turn, "a field that only this page has: "+name, 1)
	}
	pipe.ACLSetUser(ctx, guest(turn), "on", ">secret", "+get")

	_, err := pipe.Exec(ctx)
	return err
}
