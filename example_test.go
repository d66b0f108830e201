package skein_test

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"net"

	"github.com/skeindb/skein"
)

// Any Redis client can connect to Addr. With go-redis, that is
// redis.NewClient(&redis.Options{Addr: server.Addr()}).
func Example() {
	server, err := skein.Start(context.Background(), skein.Options{Settings: map[string]string{"maxmemory": "100mb"}})
	if err != nil {
		log.Fatal(err)
	}
	defer server.Stop()
	conn, err := net.Dial("tcp", server.Addr())
	if err != nil {
		log.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprint(conn, "PING\r\n")
	reply, _, _ := bufio.NewReader(conn).ReadLine()
	fmt.Println(string(reply))
	// Output: +PONG
}

// Data that outlives the program.
func ExampleStart_files() {
	ctx := context.Background()
	server, err := skein.Start(ctx, skein.Options{Settings: map[string]string{
		"dir":        ".",
		"port":       "0",
		"appendonly": "yes",
		"save":       "",
	}})
	if err != nil {
		log.Fatal(err)
	}
	defer server.Stop()
}
