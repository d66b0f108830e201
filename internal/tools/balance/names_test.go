package balance_test

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/tools/balance"
	"github.com/skeindb/skein/internal/tools/health"
	"github.com/skeindb/skein/skeintest"
)

// The estimate for a move is compared with what the target then takes. Each list of names has four hashes, of which
// one moves, or else one hash alone.
func TestMoveCountsWholeListsOfNames(t *testing.T) {
	for name, listOf := range map[string]func(record, part int) int{
		"shared lists": func(record, _ int) int { return record },
		"own lists":    func(record, part int) int { return 4*record + part },
	} {
		t.Run(name, func(t *testing.T) {
			c := skeintest.Cluster(t, 2, 0)
			dial := func(ctx context.Context, addr string) (net.Conn, error) { return c.Dial(ctx, "tcp", addr) }
			connect := client.Login{Dial: dial}.Open
			run := func(n *skeintest.Node, commands ...[]string) string {
				t.Helper()
				conn, err := connect(t.Context(), n.Addr())
				if err != nil {
					t.Fatal(err)
				}
				defer conn.Close()
				replies, err := conn.Pipeline(time.Minute, commands)
				if err != nil || replies[len(replies)-1].Err() != nil {
					t.Fatal(err, replies)
				}
				return replies[len(replies)-1].Text()
			}

			source, target := c.Owner("b"), c.Owner("a") // "c" is with "b"
			var writes [][]string
			for record := range 1000 {
				for part, tag := range []string{"b", "c", "c", "c"} {
					hset := []string{"HSET", fmt.Sprintf("{%s}%d-%d", tag, record, part)}
					for field := range 12 {
						hset = append(hset, fmt.Sprintf("an-optional-field-%c-%d", 'a'+field, listOf(record, part)), "1")
					}
					writes = append(writes, hset)
				}
			}
			run(source, writes...)

			run(target, []string{"CONFIG", "SET", "maxmemory", "1"})
			watcher := health.New(health.Options{Seeds: c.Addrs(), Dial: dial, Timeout: time.Minute, Brief: true})
			defer watcher.Close()
			slot, myID := int(hashslot.Slot([]byte("b"))), []string{"CLUSTER", "MYID"}
			move := balance.Move{From: run(source, myID), To: run(target, myID), Slots: []int{slot}}
			shortages, err := balance.Shortages(t.Context(), watcher.Look(t.Context()), connect, []balance.Move{move})
			if err != nil || len(shortages) != 1 {
				t.Fatalf("got %v, %v; want one shortage", shortages, err)
			}

			run(source, []string{"ACL", "SETUSER", "default", "-hkeys"})
			unread, err := balance.Shortages(t.Context(), watcher.Look(t.Context()), connect, []balance.Move{move})
			if !client.HasCode(err, "NOPERM") || len(unread) != 1 || unread[0].Added > shortages[0].Added {
				t.Errorf("without HKEYS: %v, %v; want the refusal, and no more than %v", unread, err, shortages)
			}

			run(target, []string{"CONFIG", "SET", "maxmemory", "0"})
			c.MoveSlots(slot, slot, target)
			taken, _ := strconv.ParseInt(client.Fields(run(target, []string{"INFO", "memory"}))["allocator_allocated"], 10, 64)
			if estimate := shortages[0].Added; estimate < taken*9/10 || estimate > taken*11/10 {
				t.Errorf("the estimate was %d bytes, and the keys take %d", estimate, taken)
			}
		})
	}
}
