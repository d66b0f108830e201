package embedded

import (
	"context"
	"fmt"
	"log"

	"github.com/redis/go-redis/v9"
	"github.com/skeindb/skein"
)

func Example() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	server, err := skein.Start(ctx, skein.Options{Settings: map[string]string{"maxmemory": "100mb"}})
	if err != nil {
		log.Fatal(err)
	}
	client := redis.NewClient(&redis.Options{Addr: server.Addr()})
	defer client.Close()
	client.Set(ctx, "greeting", "hello", 0)
	fmt.Println(client.Get(ctx, "greeting").Val())
	// Output: hello
}

// A server without a port, for the program that has it in itself.
func Example_dial() {
	ctx := context.Background()
	server, err := skein.Start(ctx, skein.Options{Settings: map[string]string{"port": "0"}})
	if err != nil {
		log.Fatal(err)
	}
	client := redis.NewClient(&redis.Options{Dialer: server.Dial})
	client.RPush(ctx, "queue", "a", "b", "c")
	fmt.Println(client.LPop(ctx, "queue").Val(), client.LLen(ctx, "queue").Val())
	client.Close()
	if err := server.Stop(); err != nil {
		log.Fatal(err)
	}
	// Output: a 2
}
