package balance_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/data/valuefile"
	"github.com/skeindb/skein/internal/tools/balance"
	"github.com/skeindb/skein/internal/types/hash"
	"github.com/skeindb/skein/skeintest"
)

// Goal: the guess for a server without MEMORY UNMOVABLE agrees with that command, on both sides of each limit.
func TestGuessAgreesWithTheStore(t *testing.T) {
	c := skeintest.Cluster(t, 1, 0)
	dial := func(ctx context.Context, addr string) (net.Conn, error) { return c.Dial(ctx, "tcp", addr) }
	conn, err := client.Login{Dial: dial}.Open(t.Context(), c.Addrs()[0])
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	long := strings.Repeat("x", 2000)
	elements := func(command string, n int) []string {
		args := []string{command}
		for i := range n {
			args = append(args, fmt.Sprint(i), fmt.Sprint(long, i))
		}
		return args
	}
	for name, write := range map[string][]string{
		"tiny string":    {"SET", "v"},
		"small string":   {"SET", long},
		"long string":    {"SET", strings.Repeat("x", valuefile.MaxValue/2)},
		"longest string": {"SET", strings.Repeat("x", valuefile.MaxValue+1)},
		"few fields":     elements("HSET", hash.MaxPackedFields),
		"many fields":    elements("HSET", hash.MaxPackedFields+1),
		"list":           elements("RPUSH", 100),
		"sorted set":     elements("ZADD", 100),
	} {
		replies, err := conn.Pipeline(time.Minute, [][]string{append([]string{write[0], name}, write[1:]...), {"MEMORY", "USAGE", name}})
		if err != nil || replies[0].Err() != nil {
			t.Fatal(err, replies)
		}

		got, want, err := balance.GuessAndAsk(conn, name, replies[1])
		if err != nil {
			t.Fatal(err)
		}
		const summaryBytes = 8 // that depends on the type
		if want == 0 || got < want-summaryBytes || got > want+summaryBytes {
			t.Errorf("%s: the guess is %d bytes, and the node says %d", name, got, want)
		}
	}
}
