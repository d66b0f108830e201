package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/test/proc"
)

// Moves moves the slots of keys from primary to primary until ctx ends, whole and key by key. What
// fails because of a fault is taken up again later. It returns how many moves of both kinds have
// come to their end. Between two of them it rests for up to pause.
func Moves(ctx context.Context, c *proc.Cluster, keys []string, pause time.Duration) (whole, single int) {
	m := mover{c: c, rnd: rand.New(rand.NewPCG(7, 7))}
	for ctx.Err() == nil {
		time.Sleep(time.Duration(m.rnd.Int64N(int64(pause))))
		slot := int(hashslot.Slot([]byte(keys[m.rnd.IntN(len(keys))])))
		from, to, open := m.sides(slot)
		switch {
		case from.id == "" || to.id == "":
		case !open && m.rnd.IntN(2) == 0:
			if m.moveWhole(ctx, slot, from, to) {
				whole++
			}
		case m.moveKeys(slot, from, to):
			single++
		}
	}
	return whole, single
}

type mover struct {
	c   *proc.Cluster
	rnd *rand.Rand
}

type side struct{ id, addr string }

// sides returns the owner of a slot and a primary to move it to: the one to which it migrates, if
// it is open.
func (m *mover) sides(slot int) (from, to side, open bool) {
	n := m.c.Nodes[m.rnd.IntN(len(m.c.Nodes))]
	all, _ := m.primaries(n.Addr(), slot)
	for id, p := range all {
		if p.owns {
			from = side{id, p.addr}
		}
	}
	if from.id == "" {
		return from, to, false
	}
	all, marker := m.primaries(from.addr, slot) // only the owner shows where the slot goes
	if p, ok := all[marker]; ok {
		return from, side{marker, p.addr}, true
	}
	var others []string
	for id, p := range all {
		if id != from.id && !p.owns {
			others = append(others, id)
		}
	}
	if len(others) > 0 && marker == "" {
		slices.Sort(others)
		id := others[m.rnd.IntN(len(others))]
		to = side{id, all[id].addr}
	}
	return from, to, marker != ""
}

type primary struct {
	addr string
	owns bool
}

// primaries returns those that a node knows, by id, and where the slot migrates to from there.
func (m *mover) primaries(addr string, slot int) (all map[string]primary, marker string) {
	all = map[string]primary{}
	text := m.do(addr, "CLUSTER", "NODES")
	for line := range strings.Lines(text.Text()) {
		f := strings.Fields(line)
		if len(f) < 8 || !strings.Contains(f[2], "master") || strings.Contains(f[2], "fail") {
			continue
		}
		at, _, _ := strings.Cut(f[1], "@")
		p := primary{addr: at}
		for _, r := range f[8:] {
			if id, open := strings.CutPrefix(r, "["+strconv.Itoa(slot)+"->-"); open {
				marker = strings.TrimSuffix(id, "]")
			}
			first, last, many := strings.Cut(r, "-")
			a, err := strconv.Atoi(first)
			b := a
			if many {
				b, _ = strconv.Atoi(last)
			}
			p.owns = p.owns || err == nil && a <= slot && slot <= b
		}
		all[f[0]] = p
	}
	return all, marker
}

// do sends one command. A node that does not answer gives an error reply too.
func (m *mover) do(addr string, args ...string) resp.Reply {
	fail := func(err error) resp.Reply { return resp.Reply{Kind: resp.Error, Str: []byte(err.Error())} }
	nc, err := net.DialTimeout("tcp", addr, time.Second)
	if err != nil {
		return fail(err)
	}
	defer nc.Close()
	nc.SetDeadline(time.Now().Add(6 * time.Second))
	v, err := resp.NewReader(nc).Do(nc, args...)
	if err != nil {
		return fail(err)
	}
	return v
}

// moveWhole uses CLUSTER MIGRATESLOTS.
func (m *mover) moveWhole(ctx context.Context, slot int, from, to side) bool {
	s := strconv.Itoa(slot)
	if m.do(from.addr, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", s, s, "NODE", to.id).Err() != nil {
		return false
	}
	for ctx.Err() == nil {
		jobs := m.do(from.addr, "CLUSTER", "GETSLOTMIGRATIONS")
		if jobs.Err() != nil || len(jobs.Elems) == 0 {
			return false
		}
		for i, e := range jobs.Elems[0].Elems {
			if e.Text() != "state" {
				continue
			}
			switch jobs.Elems[0].Elems[i+1].Text() {
			case "success":
				return true
			case "failed", "cancelled":
				return false
			}
		}
		time.Sleep(2 * time.Millisecond)
	}
	return false
}

// moveKeys does what redis-cli --cluster reshard does for a slot.
func (m *mover) moveKeys(slot int, from, to side) bool {
	s := strconv.Itoa(slot)
	host, port, _ := net.SplitHostPort(to.addr)
	if m.do(to.addr, "CLUSTER", "SETSLOT", s, "IMPORTING", from.id).Err() != nil || m.do(from.addr, "CLUSTER", "SETSLOT", s, "MIGRATING", to.id).Err() != nil {
		return false
	}
	for range 10 {
		keys := m.do(from.addr, "CLUSTER", "GETKEYSINSLOT", s, "10")
		if keys.Err() != nil {
			return false
		}
		if len(keys.Elems) == 0 {
			break
		}
		args := []string{"MIGRATE", host, port, "", "0", "2000", "REPLACE", "KEYS"}
		for _, k := range keys.Elems {
			args = append(args, k.Text())
		}
		if m.do(from.addr, args...).Err() != nil {
			return false
		}
	}
	ok := true
	for _, n := range []side{to, from} {
		v := m.do(n.addr, "CLUSTER", "SETSLOT", s, "NODE", to.id)
		ok = ok && v.Err() == nil
	}
	return ok
}

func (s side) String() string { return fmt.Sprint(s.id[:8], " at ", s.addr) }
