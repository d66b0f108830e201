package workload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/test/proc"
)

// An Op is an operation on a register, a key that holds a number: with the times at which a
// client asked and was answered, for a check of the whole history.
type Op struct {
	Client       int
	Key          string
	Kind         OpKind
	Old, New     string // of a swap and a write; New of a read is what it returned
	Swapped      bool
	Call, Return int64 // nanoseconds; Return is 0 if the client never learnt of an answer
}

// OpKind is what an operation does.
type OpKind uint8

// Swap writes New if the register holds Old.
const (
	OpRead OpKind = iota
	OpWrite
	OpSwap
)

// registerClient works on registers of a cluster one operation after the other, and gives up
// none that may still take effect without saying so.
type registerClient struct {
	seeds []string
	owner map[uint16]string
	conns map[string]*sureConn
	wait  bool
	rnd   *rand.Rand
}

// answerTime is how long a client waits for an answer before it closes the connection.
const answerTime = 2 * time.Second

// Registers lets clients read, write and swap keys until ctx ends, and returns what they saw.
// With wait they take a write as done when WAIT says that a replica has it, and swap nothing:
// so clients of Redis do what they can for their writes. Between two operations they rest for up to
// pause.
func Registers(ctx context.Context, c *proc.Cluster, clients int, keys []string, wait bool, pause time.Duration) []Op {
	var seeds []string
	for _, n := range c.Nodes {
		seeds = append(seeds, n.Addr())
	}
	all := make([][]Op, clients)
	began := time.Now()
	var wg sync.WaitGroup
	for i := range clients {
		wg.Go(func() {
			r := &registerClient{seeds: seeds, owner: map[uint16]string{}, conns: map[string]*sureConn{}, wait: wait, rnd: rand.New(rand.NewPCG(uint64(i), 5))}
			defer func() {
				for _, c := range r.conns {
					c.Close()
				}
			}()
			last := map[string]string{}
			for n := 1; ctx.Err() == nil; n++ {
				time.Sleep(time.Duration(r.rnd.Int64N(int64(pause) + 1)))
				key := keys[r.rnd.IntN(len(keys))]
				op := Op{Client: i, Key: key, Kind: OpKind(r.rnd.IntN(3)), Old: last[key], New: fmt.Sprint(i, "-", n)}
				args := []string{"GET", key}
				switch op.Kind {
				case OpWrite:
					args = []string{"SET", key, op.New}
				case OpSwap:
					if op.Old == "" || wait {
						continue
					}
					args = []string{"SET", key, op.New, "IFEQ", op.Old}
				}
				op.Call = time.Since(began).Nanoseconds()
				v, err := r.do(ctx, key, args)
				if errors.Is(err, errGaveUp) {
					continue // it was not carried out
				}
				if err == nil {
					op.Return = time.Since(began).Nanoseconds()
				} else if op.Kind == OpRead {
					continue
				}
				switch op.Kind {
				case OpRead:
					op.New = v.Text()
					last[key] = op.New
				case OpWrite:
					last[key] = op.New
				case OpSwap:
					if op.Swapped = err == nil && !v.Null; op.Swapped {
						last[key] = op.New
					} else {
						delete(last, key)
					}
				}
				all[i] = append(all[i], op)
			}
		})
	}
	wg.Wait()
	var ops []Op
	for _, own := range all {
		ops = append(ops, own...)
	}
	return ops
}

// do sends a command to whoever has the key. Refusals are followed or repeated until ctx ends.
func (r *registerClient) do(ctx context.Context, key string, args []string) (resp.Reply, error) {
	slot := hashslot.Slot([]byte(key))
	addr, asking := r.owner[slot], false
	for ctx.Err() == nil {
		if addr == "" {
			addr = r.seeds[r.rnd.IntN(len(r.seeds))]
		}
		c := r.conns[addr]
		if c == nil {
			nc, err := net.DialTimeout("tcp", addr, time.Second)
			if err != nil {
				addr = ""
				time.Sleep(5 * time.Millisecond) // a killed node refuses at once
				continue
			}
			c = &sureConn{nc, resp.NewReader(nc)}
			nc.SetDeadline(time.Now().Add(answerTime))
			if _, err := c.do("PING"); err != nil { // a relay takes connections for a dead node
				nc.Close()
				addr = ""
				time.Sleep(5 * time.Millisecond)
				continue
			}
			r.conns[addr] = c
		}
		c.SetDeadline(time.Now().Add(answerTime))
		v, err := resp.Reply{}, error(nil)
		if asking {
			v, err = c.do("ASKING")
		}
		if err == nil {
			v, err = c.do(args...)
		}
		if err != nil {
			c.Close()
			delete(r.conns, addr)
			delete(r.owner, slot)
			return v, errUnsure
		}
		if v.Err() == nil {
			r.owner[slot] = addr
			if r.wait && args[0] == "SET" {
				if n, err := c.do("WAIT", "1", "1000"); err != nil || n.Text() == "0" {
					return v, errUnsure
				}
			}
			return v, nil
		}
		f := strings.Fields(v.Text())
		if len(f) == 3 && (f[0] == "MOVED" || f[0] == "ASK") {
			addr, asking = f[2], f[0] == "ASK"
			continue
		}
		addr, asking = "", false
		time.Sleep(time.Duration(1+r.rnd.IntN(10)) * time.Millisecond)
	}
	return resp.Reply{}, errGaveUp
}

// String is for a history that is wrong.
func (o Op) String() string {
	return fmt.Sprintf("client %d %s %s %s>%s %v at %s to %s", o.Client, []string{"reads", "writes", "swaps"}[o.Kind], o.Key, o.Old, o.New, o.Swapped,
		strconv.FormatFloat(float64(o.Call)/1e9, 'f', 4, 64), strconv.FormatFloat(float64(o.Return)/1e9, 'f', 4, 64))
}
