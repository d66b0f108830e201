package fault

import (
	"bytes"
	"fmt"
	"strconv"
	"time"

	"github.com/skeindb/skein/internal/base/hashslot"
)

// The last part of some runs without faults. Clients keep several cores of a primary busy with writes of a few bytes,
// which a replica applies one after the other. Then the primary hands over and stops. Its successor must have them all.

// costlyLoad is the plan for that part.
type costlyLoad struct {
	clients int
	cost    time.Duration // of each write
	port    string        // at the proxy port, the clients use another node
}

// costlyPrefix begins a key whose writes take the time that follows, up to a space.
const costlyPrefix = "costly "

// sleepInWrite implements server.Env.Work.
func (p *process) sleepInWrite(argv [][]byte) {
	if len(argv) > 1 && bytes.HasPrefix(argv[1], []byte(costlyPrefix)) {
		time.Sleep(duration(string(bytes.Fields(argv[1])[1])))
		p.net.Wait()
	}
}

func (r *run) planCostlyStop(args []string) {
	r.costly = &costlyLoad{clients: number(args[0]), cost: duration(args[1]), port: args[2]}
}

func (r *run) stopUnderCostlyWrites(load *costlyLoad) {
	primary := r.groups[0].owner
	entries := []*node{primary}
	if load.port == proxyPortText {
		entries = r.filter(func(n *node) bool { return n.member && n != primary })
	}
	r.limitRates([]string{"100000"})

	keys, counts, stopping := costlyKeys(primary, load), make([]int64, load.clients), false
	for i, key := range keys {
		r.startLoad(entries[i%len(entries)], load.port, func(c *loadConn) {
			for !stopping {
				counts[i] = c.call("INCR", key).Int
			}
		})
	}

	// On a shared link a reader waits for the writes before it to run, but not for the delays of their clients.
	r.startLoad(entries[0], load.port, func(c *loadConn) {
		limit := load.cost*time.Duration(1+load.clients/len(entries)) + 50*time.Millisecond
		for !stopping && !r.safe {
			began := r.now()
			c.call("GET", keys[0])
			if took := r.now() - began; took > limit {
				r.fail(checkOverload, "beside costly writes, a read at %s takes %s", c.name, seconds(took))
			}
			time.Sleep(100 * time.Millisecond)
		}
	})

	// The writes of the seconds before the primary reacts must drain too.
	time.Sleep(time.Duration(load.clients) * 6 * time.Second)
	stopping = true
	r.await(drainWithin, func() bool { return r.loads == 0 })

	r.NoFaults = false // other clients may now lose their connections
	r.take(Step{r.now(), "shutdown", []string{primary.name, "failover"}})
	replaced := r.await(time.Minute, func() bool { return r.groups[0].owner != primary && !primary.up() })
	if !replaced {
		r.fail(checkOverload, "no replica has taken over from %s", primary)
	}

	conn := r.dialLoad(r.groups[0].owner, proxyPortText)
	defer conn.Close()
	for i, key := range keys {
		got := conn.call("GET", key).Text()
		if got != strconv.FormatInt(counts[i], 10) {
			r.fail(checkOverload, "after a planned stop, %s has %s of a client's %d costly writes", conn.name, got, counts[i])
		}
	}
}

// costlyKeys returns a key of n for each client.
func costlyKeys(n *node, load *costlyLoad) (keys []string) {
	for i := 0; len(keys) < load.clients; i++ {
		key := fmt.Sprintf("%s%s %d", costlyPrefix, load.cost, i)
		if n.state.View.Mine.Has(int(hashslot.Slot([]byte(key)))) {
			keys = append(keys, key)
		}
	}
	return keys
}
