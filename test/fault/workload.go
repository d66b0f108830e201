package fault

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The collections of a group, by their key without the hash tag.
const (
	keySet      = "" // the keys that hold one string or one stored result
	listSet     = "list"
	streamSet   = "stream"
	pendingSet  = "pending" // the entries of the stream that were delivered and not acknowledged
	memberSet   = "set"
	pairSet     = "pair-set" // written together with pairHash
	pairHash    = "pair-hash"
	registerKey = "register" // overwritten again and again
)

var collections = []string{keySet, listSet, streamSet, pendingSet, memberSet, pairSet, pairHash}

// workloads are what clients do. Each function sends a command or two.
var workloads = map[string]func(*client){
	"strings":  (*client).useStrings,
	"reads":    (*client).readKey,
	"lists":    (*client).useList,
	"blocking": (*client).push, // for the consumers that startClients starts
	"streams":  (*client).useStream,
	"store":    (*client).useStore,
	"scripts":  (*client).useScript,
	"multi":    (*client).useTransaction,
	"slow":     (*client).useSlowCall, // slow.go
	"records":  (*client).useRecords,  // records.go
	"expiry":   (*client).useExpiry,
	"queue":    (*client).readKey, // beside the workers of queue.go
	"pubsub":   (*client).publish,
	"history":  (*client).useHistory, // observers.go
}

func (r *run) startClients() {
	if len(r.Clients) == 0 {
		return
	}
	for _, g := range r.groups {
		r.clients++
		go r.newClient(g).work()
		if slices.Contains(r.Clients, "blocking") && g.index%2 == 0 {
			r.loop(g, func(c *client) { c.pop("BLPOP", c.key(listSet), "1") })
		}
	}
	r.startProxyClients()
	if slices.Contains(r.Clients, "pubsub") {
		go r.listen()
	}
	if slices.Contains(r.Clients, "history") {
		r.startObservers()
	}
}

// work runs the workloads, with pauses unless a move has just reached a point.
func (c *client) work() {
	for !c.stopping {
		workloads[c.Clients[c.rnd.IntN(len(c.Clients))]](c)
		if c.g.haste > 0 {
			c.g.haste--
			continue
		}
		select {
		case <-time.After(c.thinkTime()):
		case <-c.g.alert:
		}
	}
	c.clients--
}

// stayWith starts a client that keeps writing to a primary while that is paused, and for a moment after.
// Other clients give up on the node, so none of their commands may be waiting when it wakes.
func (r *run) stayWith(n *node) {
	i := slices.IndexFunc(r.groups[:], func(g *group) bool { return g.owner == n })
	if i < 0 || len(r.Clients) == 0 {
		return
	}
	r.clients++
	go func(p *process) {
		c := r.newClient(r.groups[i])
		for ; !r.stopping && n.process == p && (n.paused() || r.now()-p.resumedAt < 300*time.Millisecond); time.Sleep(sampleEvery) {
			if c.at = n; c.conns[n] == nil {
				conn, err := r.connect(n)
				if err != nil || conn.server == nil {
					continue
				}
				conn.login, c.conns[n] = c.login(), conn
			}
			id := c.newID("key:")
			c.add(id, []string{keySet}, []string{"SET", c.key(id), id})
		}
		r.clients--
	}(n.process)
}

func (r *run) thinkTime() time.Duration {
	d := time.Duration(r.rnd.IntN(250_000)) * time.Microsecond
	if r.NoExcuses || r.NoFaults { // these runs are long
		return 4 * d
	}
	return d
}

// hurry makes the group's client send some commands at once.
func (g *group) hurry() {
	g.haste = 8
	select {
	case g.alert <- struct{}{}:
	default:
	}
}

// loop starts another client, which acts again and again.
func (r *run) loop(g *group, act func(*client)) {
	r.clients++
	go func() {
		for c := r.newClient(g); !r.stopping; time.Sleep(r.thinkTime()) {
			act(c)
		}
		r.clients--
	}()
}

func (c *client) key(name string) string { return c.g.tag + name }

// newID returns a name that no other item has.
func (r *run) newID(prefix string) string {
	r.lastID++
	return prefix + strconv.Itoa(r.lastID)
}

// add sends commands that add one item to each of some collections. The items are in the ledger
// first, because another client may see them before the reply arrives.
func (c *client) add(id string, sets []string, commands ...[]string) (last *item, count int64) {
	record := &write{command: commands[0], outcome: unknown}
	for _, set := range sets {
		last = &item{set: set, id: id, add: record}
		c.g.items = append(c.g.items, last)
	}
	w, reply := c.write(commands...)
	*record = *w
	return last, reply.Int
}

// pick returns a recent item that should exist, or nil.
func (c *client) pick(set string) *item {
	for _, it := range c.g.items[len(c.g.items)-c.rnd.IntN(min(len(c.g.items), 40)+1):] {
		if it.set == set && it.add.is(acked) && it.expires == 0 && (it.remove == nil || it.remove.is(refused)) {
			return it
		}
	}
	return nil
}

// removeItem sends a command that removes an item and replies with a count.
func (c *client) removeItem(it *item, command ...string) {
	w, reply := c.write(command)
	w.removes = true
	if it.remove = w; c.authoritative(w) && reply.Int == 0 {
		c.g.missed = append(c.g.missed, miss{checkLost, it.add, it.key()})
	}
}

func (c *client) useStrings() {
	switch it, choice := c.pick(keySet), c.rnd.IntN(5); {
	case choice < 2 && it != nil:
		c.removeItem(it, "DEL", c.key(it.id))
	case choice == 2:
		w, _ := c.write([]string{"SET", c.key(registerKey), c.newID("v")})
		c.g.overwrites = append(c.g.overwrites, w)
	default:
		id := c.newID("key:")
		c.add(id, []string{keySet}, []string{"SET", c.key(id), id})
	}
}

// readKey checks that a key exists if and only if it should.
func (c *client) readKey() {
	it := &item{id: "absent"}
	if n := len(c.g.items); n > 0 {
		if chosen := c.g.items[n-1-c.rnd.IntN(min(n, 40))]; chosen.set == keySet {
			it = chosen
		}
	}
	sent, added := c.now(), it.add.is(acked) // the write of another client may still be on its way
	reply, ok := c.read("EXISTS", c.key(it.id))
	switch {
	case !ok:
	case it.expires > 0:
		if reply.Int == 1 && c.expired(c.g, it, sent) {
			c.fail(checkDeleted, "%s exists at %s, although it has expired", c.key(it.id), c.at)
		}
	case reply.Int == 1 && it.remove.is(acked):
		c.g.missed = append(c.g.missed, miss{checkDeleted, it.remove, it.key()})
	case reply.Int == 0 && added && (it.remove == nil || it.remove.is(refused)):
		c.g.missed = append(c.g.missed, miss{checkLost, it.add, it.key()})
	}
}

func (c *client) useList() {
	if c.rnd.IntN(3) == 0 {
		c.pop("LPOP", c.key(listSet))
	} else {
		c.push()
	}
}

func (c *client) push() {
	id := c.newID("e")
	c.add(id, []string{listSet}, []string{"RPUSH", c.key(listSet), id})
}

func (c *client) pop(command ...string) {
	w, reply := c.write(command)
	w.removes = true
	if w.is(unknown) {
		c.g.blindPops++
	}
	if !w.is(acked) || reply.Null {
		return
	}
	if len(reply.Elems) == 2 {
		reply = reply.Elems[1]
	}
	it := c.g.find(listSet, reply.Text())
	switch {
	case it == nil || it.add.is(refused):
		c.fail(checkData, "%v returned %s, which was refused or never written", command, reply)
	case it.remove.is(acked): // one of the two pops was undone
		undone := it.remove
		if allowed, _ := c.g.excuse(w, listSet); w.stale || allowed {
			undone, w = w, undone
		}
		c.g.doublePops = append(c.g.doublePops, doublePop{it, len(c.g.missed)})
		c.g.missed = append(c.g.missed, miss{checkDeleted, undone, listSet})
	}
	it.remove = w
}

func (c *client) useStream() {
	stream := c.key(streamSet)
	switch it, choice := c.pick(pendingSet), c.rnd.IntN(4); {
	case choice == 0 && it != nil:
		c.removeItem(it, "XACK", stream, "workers", it.id)
	case choice == 1:
		w, reply := c.write([]string{"XREADGROUP", "GROUP", "workers", "worker", "COUNT", "1", "BLOCK", "20", "STREAMS", stream, ">"})
		if err := reply.Err(); err != nil && strings.HasPrefix(err.Error(), "NOGROUP") {
			c.write([]string{"XGROUP", "CREATE", stream, "workers", "0", "MKSTREAM"})
		}
		if !w.is(acked) || reply.Null {
			return
		}
		id := reply.Elems[0].Elems[1].Elems[0].Elems[0].Text()
		if it := c.g.find(pendingSet, id); it == nil {
			c.g.items = append(c.g.items, &item{set: pendingSet, id: id, add: w})
		} else if !w.stale { // the first delivery was undone
			c.g.missed = append(c.g.missed, miss{checkLost, it.add, it.key()})
			it.add, it.remove = w, nil
		}
	default:
		id := c.newID("e")
		c.add(id, []string{streamSet}, []string{"XADD", stream, "*", "id", id})
	}
}

func (c *client) useStore() {
	set := c.key(memberSet)
	switch it, choice := c.pick(memberSet), c.rnd.IntN(4); {
	case choice == 0 && it != nil:
		c.removeItem(it, "SREM", set, it.id)
	case choice == 1:
		id := c.newID("key:")
		command := [][]string{{"SUNIONSTORE", c.key(id), set}, {"ZUNIONSTORE", c.key(id), "1", set}, {"SDIFFSTORE", c.key(id), set}}[c.rnd.IntN(3)]
		if stored, size := c.add(id, []string{keySet}, command); stored.add.is(acked) && size == 0 {
			stored.add.outcome = refused // an empty result creates no key
		}
	default:
		id := c.newID("e")
		c.add(id, []string{memberSet}, []string{"SADD", set, id})
	}
}

func (c *client) useScript() {
	const script = "redis.call('SADD', KEYS[1], ARGV[1]) return redis.call('HSET', KEYS[2], ARGV[1], 1)"
	id := c.newID("e")
	c.add(id, []string{pairSet, pairHash}, []string{"EVAL", script, "2", c.key(pairSet), c.key(pairHash), id})
}

func (c *client) useTransaction() {
	id := c.newID("e")
	c.add(id, []string{pairSet, pairHash}, []string{"SADD", c.key(pairSet), id}, []string{"HSET", c.key(pairHash), id, "1"})
}

// useExpiry sets a key that expires soon, or one that must outlive the run.
func (c *client) useExpiry() {
	id, ttl := c.newID("key:"), time.Duration(1+c.rnd.IntN(1500))*time.Millisecond
	if c.rnd.IntN(4) == 0 {
		c.add(id, []string{keySet}, []string{"SET", c.key(id), id, "EX", "86400"})
		return
	}
	it, _ := c.add(id, []string{keySet}, []string{"SET", c.key(id), id, "PX", fmt.Sprint(ttl.Milliseconds())})
	it.expires = ttl
}

const channel = "news"

func (c *client) publish() {
	id := c.newID("m")
	c.published[id] = true
	c.read("PUBLISH", channel, id)
}

// listen subscribes at one node after another, and checks that no message is invented or
// delivered twice on one connection.
func (r *run) listen() {
	for ; ; time.Sleep(500 * time.Millisecond) {
		members := r.members()
		n := members[r.rnd.IntN(len(members))]
		conn := r.subscribe(n)
		if conn == nil {
			continue
		}
		conn.SetDeadline(time.Now().Add(10 * time.Second))
		seen := map[string]bool{}
		for message, err := conn.reader.Next(); err == nil; message, err = conn.reader.Next() {
			id := message.Elems[2].Text()
			if seen[id] || !r.published[id] {
				r.fail(checkData, "a subscriber at %s received %s twice, or although nobody published it", n, id)
			}
			seen[id] = true
		}
		conn.Close()
	}
}

// subscribe returns a connection that has subscribed to the channel, or nil.
func (r *run) subscribe(n *node) *connection {
	conn, err := r.connect(n)
	if err != nil {
		return nil
	}
	if replies, err := conn.exchange(clientTimeout, []string{"SUBSCRIBE", channel}); err != nil || firstError(replies) != "" {
		conn.Close()
		return nil
	}
	return conn
}

// readGroup returns the IDs in each collection of a group, and the value of its register.
func (r *run) readGroup(g *group) (data map[string][]string, register string) {
	replies, err := r.commands(g.owner, []string{"SELECT", strconv.Itoa(g.db)},
		[]string{"KEYS", g.tag + "key:*"},
		[]string{"LRANGE", g.tag + listSet, "0", "-1"},
		[]string{"SMEMBERS", g.tag + memberSet},
		[]string{"SMEMBERS", g.tag + pairSet},
		[]string{"HKEYS", g.tag + pairHash},
		[]string{"GET", g.tag + registerKey},
		[]string{"XRANGE", g.tag + streamSet, "-", "+"},
		[]string{"XPENDING", g.tag + streamSet, "workers", "-", "+", "100000"})
	if problem := firstError(replies); err != nil || problem != "" && !strings.HasPrefix(problem, "NOGROUP") {
		r.fail(checkServes, "%s does not serve the data of group %d after the cluster has recovered: %v %s", g.owner, g.index, err, problem)
	}
	data = map[string][]string{listSet: texts(replies[2]), memberSet: texts(replies[3]), pairSet: texts(replies[4]), pairHash: texts(replies[5])}
	for _, key := range texts(replies[1]) {
		data[keySet] = append(data[keySet], strings.TrimPrefix(key, g.tag))
	}
	r.auditRecords(g, data[keySet])
	for _, entry := range replies[7].Elems {
		data[streamSet] = append(data[streamSet], entry.Elems[1].Elems[1].Text())
	}
	for _, entry := range replies[8].Elems {
		data[pendingSet] = append(data[pendingSet], entry.Elems[0].Text())
	}
	return data, replies[6].Text()
}
